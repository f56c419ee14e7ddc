/*
 * Authentication, redirects, retries and endpoint fallback. See request.h.
 */
#include "runtime/registry/request.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/id.h"
#include "base/stream/backoff.h"
#include "runtime/image/format/digest.h"
#include "runtime/registry/registry_impl.h"

#define REDIRECTS 10
#define WAIT_MAX_S 60 /* the longest Retry-After that we honour */

void repository_open(struct repository *repo, struct registry *r, const struct image_ref *ref,
		     const struct registry_login *creds, bool push)
{
	*repo = (struct repository){
		.registry = r,
		.domain = xstrdup(ref->domain),
		.path = xstrdup(ref->path),
		.creds = creds && (str_is_set(creds->username) ||
				   str_is_set(creds->identity_token) ||
				   str_is_set(creds->registry_token))
				 ? creds
				 : NULL,
		.push = push,
	};
	registry_settings_get(r, &repo->settings);
	registry_endpoints_of(&repo->settings, ref->domain, push, &repo->endpoints);
}

void repository_close(struct repository *repo)
{
	registry_endpoints_done(&repo->endpoints);
	table_done(&registry_settings_table, &repo->settings);
	free(repo->domain);
	free(repo->path);
	*repo = (struct repository){0};
}

struct registry_conn *repository_conn(struct repository *repo, struct cancel *cancel)
{
	return registry_conn_new(&repo->settings, cancel);
}

bool request_is_retryable(int code)
{
	return code == -ECONNRESET || code == -EREMOTEIO || code == -EDQUOT || code == -ETIMEDOUT;
}

int request_advise(int code, struct err *e)
{
	static const struct {
		int code;
		const char *advice;
	} all[] = {
		{EBADMSG, "the image is corrupt in the registry or was corrupted in transit: try "
			  "again, or push it again"},
		{EREMOTEIO, "this is an error in the registry: try again later"},
		{EDQUOT, "log in to raise the rate limit, use a mirror, or try again later"},
		{ETIMEDOUT, "check the network and proxies, and try again"},
		{ECONNRESET, "check the network and proxies, and try again"},
		{ECONNREFUSED, "check the registry's name and port, and that it is running"},
		{ELOOP, "the registry's URL or storage backend is misconfigured"},
	};
	struct err why = *e;

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (all[i].code == -code)
			return err_set(e, code, "%.380s (%s)", err_text(&why), all[i].advice);
	return code;
}

/* ---- One request ---- */

struct request {
	struct repository *repo;
	struct registry_conn *conn;
	const struct registry_endpoint *endpoint;
	struct exchange x;
	char *url, *certs;
	struct err *e;
};

/* Copies the "host:port" part of a URL. */
static void host_copy(const char *url, char *ret, size_t max)
{
	const char *host = strstr(url, "://");

	host = host ? host + 3 : url;
	(void)snprintf(ret, max, "%.*s", (int)strcspn(host, "/?"), host);
}

static bool is_same_host(const char *a, const char *b)
{
	char host_a[256], host_b[256];

	host_copy(a, host_a, sizeof host_a);
	host_copy(b, host_b, sizeof host_b);
	return strcmp(host_a, host_b) == 0 &&
	       strncmp(a, b, strcspn(a, ":")) == 0; /* the schemes must match too */
}

/* Returns the certs.d directory for the URL's host, or NULL if there is none. */
static char *certs_of(const struct registry_settings *s, const char *url)
{
	char host[256];
	struct stat st;
	auto_free char *path = NULL;

	host_copy(url, host, sizeof host);
	if (!*host || *host == '.')
		return NULL;
	path = xasprintf("%s/%s", s->certs, host);
	return stat(path, &st) == 0 && S_ISDIR(st.st_mode) ? TAKE_PTR(path) : NULL;
}

static char *scope_of(const struct repository *repo)
{
	if (!repo->path)
		return NULL;
	return xasprintf("repository:%s:%s%s%s%s", repo->path, repo->push ? "pull,push" : "pull",
			 repo->from ? " repository:" : "", str_or_empty(repo->from),
			 repo->from ? ":pull" : "");
}

/* Builds the token cache key from the endpoint, the scope and a hash of the credentials. */
static char *token_key(const struct request *a)
{
	const struct registry_login *creds = a->endpoint->mirror ? NULL : a->repo->creds;
	auto_free char *scope = scope_of(a->repo);
	auto_free char *who = NULL;
	char digest[DIGEST_TEXT_LEN + 1];

	if (!creds)
		return xasprintf("%s %s", a->endpoint->base, str_or_empty(scope));
	who = xasprintf("%s:%s:%s", str_or_empty(creds->username), str_or_empty(creds->password),
			str_or_empty(creds->identity_token));
	digest_of(who, strlen(who), digest);
	explicit_bzero(who, strlen(who));
	return xasprintf("%s %s %s", a->endpoint->base, str_or_empty(scope), digest);
}

/* Answers the challenge with a new Authorization value and caches it. Returns NULL on error. */
static char *token_renew(struct request *a, const struct challenge *c, const char *key)
{
	const struct registry_login *creds = a->endpoint->mirror ? NULL : a->repo->creds;
	auto_free char *scope = scope_of(a->repo),
		       *certs = certs_of(&a->repo->settings, c->realm ? c->realm : a->url);
	char *ret = NULL;
	int64_t seconds = 0;

	tokens_drop(a->repo->registry->tokens, key);
	if (token_fetch(a->conn, c, creds, scope ? scope : c->scope, a->endpoint->unverified, certs,
			&ret, &seconds, a->repo->ret_identity, a->e) < 0)
		return NULL;
	tokens_put(a->repo->registry->tokens, key, ret, seconds);
	return ret;
}

static char *token_given(struct request *a, const char *key)
{
	const struct registry_login *creds = a->repo->creds;

	if (creds && str_is_set(creds->registry_token) && !a->endpoint->mirror)
		return xasprintf("Bearer %s", creds->registry_token);
	return a->repo->ret_identity ? NULL : tokens_get(a->repo->registry->tokens, key);
}

/* Sends the request, and once more with a new token after a 401. Returns 0 for any status. */
static int request_authenticated(struct request *a, struct response *ret)
{
	auto_free char *key = token_key(a);
	char *token = token_given(a, key);
	int rc;

	a->x.authorization = token;
	rc = registry_conn_exchange(a->conn, &a->x, ret, a->e);
	if (rc == 0 && ret->status == 401 && (ret->challenge.bearer || a->repo->creds)) {
		struct challenge c = ret->challenge;

		ret->challenge = (struct challenge){0};
		response_done(ret);
		token_free(token);
		a->x.authorization = token = token_renew(a, &c, key);
		challenge_done(&c);
		rc = token ? registry_conn_exchange(a->conn, &a->x, ret, a->e) : a->e->code;
		if (rc == 0 && ret->status == 401)
			tokens_drop(a->repo->registry->tokens, key);
	}
	token_free(token);
	a->x.authorization = NULL;
	return rc;
}

static bool is_redirect(const struct response *a)
{
	return (a->status == 301 || a->status == 302 || a->status == 303 || a->status == 307 ||
		a->status == 308) &&
	       a->location;
}

/* Follows redirects. Credentials are sent only to the registry's own host. */
static int request_follow_redirects(struct request *a, struct response *ret)
{
	/*
	 * An upload URL may be on another host from the start. After the first request to another
	 * host, no later one carries credentials.
	 */
	bool same = is_same_host(a->endpoint->base, a->url);
	int rc = same ? request_authenticated(a, ret)
		      : registry_conn_exchange(a->conn, &a->x, ret, a->e);

	for (int i = 0; rc == 0 && is_redirect(ret); i++) {
		char *next = TAKE_PTR(ret->location);

		same = same && is_same_host(a->url, next);
		response_done(ret);
		if (strncmp(a->url, "https:", 6) == 0 && strncmp(next, "https:", 6) != 0 &&
		    !a->endpoint->unverified) {
			rc = err_set(a->e, -EPROTO, "refusing a redirect from HTTPS to %.200s",
				     next);
			free(next);
			return rc;
		}
		free(a->url);
		a->x.url = a->url = next;
		free(a->certs);
		a->x.certs = a->certs = certs_of(&a->repo->settings, next);
		if (i >= REDIRECTS)
			return err_set(a->e, -ELOOP, "too many redirects (limit %d)", REDIRECTS);
		rc = same ? request_authenticated(a, ret)
			  : registry_conn_exchange(a->conn, &a->x, ret, a->e);
	}
	return rc;
}

/* ---- Error responses ---- */

struct refusal_error {
	char *code;
	char *message;
};
static const struct field refusal_error_fields[] = {
	FIELD_STR(struct refusal_error, 0, code, "code", 0),
	FIELD_STR(struct refusal_error, 0, message, "message", 0),
};
static TABLE_DEFINE(refusal_error, refusal_error_fields);

struct refusal {
	LIST_OF(struct refusal_error) errors;
};
static const struct field refusal_fields[] = {
	FIELD_LIST(struct refusal, 0, errors, "errors", 0, refusal_error),
};
static TABLE_DEFINE(refusal, refusal_fields);

/* Extracts the registry's error message, or makes one up from the status. */
static void refusal_message(struct response *a, char *ret, size_t max)
{
	struct refusal r = {0};

	/* A response to HEAD has no body. */
	(void)snprintf(ret, max,
		       a->status == 404   ? "manifest unknown"
		       : a->status == 401 ? "authentication required"
		       : a->status == 403 ? "requested access to the resource is denied"
					  : "the registry returned HTTP status %d",
		       a->status);
	if (json_read(&refusal_table, buf_text(&a->text), a->text.len, &r, NULL) < 0)
		return;
	if (r.errors.n && str_is_set(r.errors.v[0].message))
		(void)snprintf(ret, max, "%.300s", r.errors.v[0].message);
	if (r.errors.n)
		(void)snprintf(a->code, sizeof a->code, "%s", str_or_empty(r.errors.v[0].code));
	table_done(&refusal_table, &r);
}

static int refused(struct response *a, struct err *e)
{
	char message[320];

	refusal_message(a, message, sizeof message);
	switch (a->status) {
	case 401:
	case 403:
		return err_set(e, -EACCES, "%s", message);
	case 404:
		return err_set(e, -ENOENT, "%s", message);
	case 413:
		return err_set(e, -EMSGSIZE, "%s", message);
	case 429:
		return err_set(e, -EDQUOT, "toomanyrequests: %s", message);
	default:
		return err_set(e, a->status >= 500 ? -EREMOTEIO : -EPROTO, "%s", message);
	}
}

/* ---- Retries and fallback ---- */

static int wait_before(struct cancel *cancel, struct backoff *b, int64_t asked_s, struct err *e)
{
	uint64_t ms = backoff_next_ms(b, random_u64());

	if (asked_s >= 0)
		ms = (uint64_t)MIN_OF(asked_s, WAIT_MAX_S) * 1000;
	return cancel_wait(cancel, ms, e);
}

static int request_endpoint(struct request *a, struct response *ret)
{
	struct backoff b = {.min_ms = 500, .max_ms = 10000};
	auto_free char *first = xstrdup(a->url);
	int rc;

	for (int64_t n = 1;; n++) {
		int64_t wait_s = -1;

		*a->e = ERR_INIT;
		rc = request_follow_redirects(a, ret);
		if (rc == 0 && ret->status < 300)
			return 0;
		if (rc == 0) {
			wait_s = ret->wait_s;
			struct response kept = {.status = ret->status};

			rc = refused(ret, a->e);
			memcpy(kept.code, ret->code, sizeof kept.code);
			response_done(ret);
			*ret = kept;
		} else if (a->x.take || a->x.sends || rc == -ETIMEDOUT) {
			return rc; /* the caller knows where to resume */
		}
		/* Do not retry an upload here; the caller resumes from the registry's offset. */
		if (!request_is_retryable(rc) || a->x.sends || n >= a->repo->settings.attempts)
			return rc;
		if (wait_before(registry_conn_cancel(a->conn), &b, wait_s, a->e) < 0)
			return -ECANCELED;
		free(a->url);
		a->x.url = a->url = xstrdup(first);
		free(a->certs);
		a->x.certs = a->certs = certs_of(&a->repo->settings, first);
	}
}

static int request_at(struct repository *repo, struct registry_conn *conn,
		      const struct registry_endpoint *endpoint, const char *what,
		      const struct exchange *x, struct response *ret, struct err *e)
{
	struct request a = {.repo = repo, .conn = conn, .endpoint = endpoint, .x = *x, .e = e};
	int rc;

	if (!what)
		a.url = xstrdup(x->url);
	else if (repo->path)
		a.url = xasprintf("%s/v2/%s/%s", endpoint->base, repo->path, what);
	else
		a.url = xasprintf("%s/v2/", endpoint->base);
	a.certs = certs_of(&repo->settings, a.url);
	a.x.url = a.url;
	a.x.certs = a.certs;
	a.x.unverified = endpoint->unverified;
	rc = request_endpoint(&a, ret);
	free(a.url);
	free(a.certs);
	return rc;
}

/*
 * Whether to try the next endpoint: always after a mirror, and HTTP after HTTPS failed to connect.
 */
static bool should_try_next(const struct registry_endpoint *endpoint, int rc)
{
	if (rc == -ECANCELED)
		return false;
	return endpoint->mirror || rc == -EPROTO || rc == -ECONNREFUSED || rc == -ECONNRESET;
}

int repository_request(struct repository *repo, struct registry_conn *conn, const char *what,
		       const struct exchange *x, struct response *ret, struct err *e)
{
	struct err own = ERR_INIT, *why = e ? e : &own;
	size_t n = repo->endpoints.list.n;
	int rc = -ENOENT;

	for (size_t i = 0; i < n; i++) {
		const struct registry_endpoint *endpoint = &repo->endpoints.list.v[i];
		bool plain = strncmp(endpoint->base, "http:", 5) == 0 && !endpoint->mirror;
		struct err first = *why;

		/* Skip HTTPS if the registry is already known not to support it. */
		if (!plain && !endpoint->mirror && i + 1 < n &&
		    registry_is_plain(repo->registry, repo->domain))
			continue;
		rc = request_at(repo, conn, endpoint, what, x, ret, why);
		if (rc == 0 && plain)
			registry_note_plain(repo->registry, repo->domain);
		/* If HTTP could not connect either, the HTTPS error is more useful. */
		if (rc < 0 && plain && first.code && (rc == -ECONNREFUSED || rc == -EPROTO))
			*why = first, rc = first.code;
		if (rc == 0 || i + 1 == n || !should_try_next(endpoint, rc))
			break;
	}
	return rc;
}
