/*
 * Operations, the order of their endpoints, and retries. See request.h.
 */
#include "runtime/registry/request.h"

#include <netdb.h>
#include <string.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/libcurl.h"
#include "base/log.h"
#include "runtime/image/format/digest.h"
#include "runtime/registry/operation.h"
#include "runtime/registry/policy/proxy.h"
#include "runtime/registry/registry_impl.h"

/* ---- Operations ---- */

/* This needs libcurl, so it cannot be done in repository_open(), which the event loop calls. */
static int endpoints_list(struct operation *op, struct err *e)
{
	int rc = libcurl_load(e);

	if (rc < 0)
		return rc;
	(void)pthread_mutex_lock(&op->listing);
	if (op->endpoints.list.n == 0)
		policy_endpoints(&op->settings, op->domain, op->push, &op->endpoints);
	(void)pthread_mutex_unlock(&op->listing);
	return 0;
}

static struct endpoint *registry_endpoint(const struct operation *op)
{
	return &op->endpoints.list.v[op->endpoints.list.n - 1];
}

static void repository_join(struct repository *repo, struct operation *op)
{
	const struct registry_login *c = &op->creds;
	bool has_creds = str_is_set(c->username) || str_is_set(c->identity_token) ||
			 str_is_set(c->registry_token);

	op->references++;
	*repo = (struct repository){.operation = op,
				    .domain = op->domain,
				    .path = op->path,
				    .creds = has_creds ? c : NULL};
}

void repository_open(struct repository *repo, struct registry *r, const struct image_ref *ref,
		     const struct registry_login *creds, bool push)
{
	struct operation *op = xcalloc(1, sizeof *op);

	op->registry = r;
	op->domain = xstrdup(ref->domain);
	op->path = xstrdup(ref->path);
	op->push = push;
	if (creds)
		table_copy(&registry_login_table, &op->creds, creds);
	registry_settings_get(r, &op->settings);
	(void)pthread_mutex_init(&op->listing, NULL);
	repository_join(repo, op);
}

void repository_share(struct repository *repo, const struct repository *from)
{
	repository_join(repo, from->operation);
}

void repository_close(struct repository *repo)
{
	struct operation *op = repo->operation;

	*repo = (struct repository){0};
	if (!op || --op->references > 0)
		return;
	endpoints_done(&op->endpoints);
	(void)pthread_mutex_destroy(&op->listing);
	table_done(&registry_settings_table, &op->settings);
	registry_login_done(&op->creds);
	free(op->domain);
	free(op->path);
	free(op);
}

bool repository_same_user(const struct repository *a, const struct repository *b)
{
	char first[DIGEST_TEXT_LEN + 1], second[DIGEST_TEXT_LEN + 1];

	registry_login_digest(&a->operation->creds, first);
	registry_login_digest(&b->operation->creds, second);
	return strcmp(a->domain, b->domain) == 0 && strcmp(first, second) == 0;
}

struct registry_conn *repository_conn(struct repository *repo, struct cancel *cancel)
{
	return registry_conn_new(&repo->operation->settings, cancel);
}

/* ---- One endpoint ---- */

/*
 * Marks the endpoint as insecure if its name resolves into an insecure subnet. This is done only
 * after a failure, so that it costs other registries nothing.
 */
static void endpoint_resolve(const struct registry_settings *s, struct endpoint *ep)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	auto_free char *proxy = proxy_for(&s->proxies, &ep->origin);
	struct addrinfo *all = NULL;
	struct net_ip ip;

	/* A host behind a proxy often has no DNS, and would wait for the lookup to time out. */
	if ((!proxy || s->insecure.n) && getaddrinfo(ep->origin.host, NULL, &hints, &all) == 0) {
		for (const struct addrinfo *one = all; one; one = one->ai_next)
			if (net_ip_from_sockaddr(one->ai_addr, &ip, NULL) == 0 &&
			    policy_is_insecure_address(s, &ip))
				ep->state |= ENDPOINT_INSECURE;
		freeaddrinfo(all);
	}
	ep->state |= ENDPOINT_RESOLVED;
}

/* Repeats the attempt over HTTP. `ret` and `e` hold the failure over HTTPS. */
static int request_plain(struct attempt *a, struct response *ret, struct err *e)
{
	struct tokens *tls_hosts = a->repo->operation->registry->tls_hosts;
	struct endpoint *ep = a->endpoint;
	const struct response https = *ret;
	const struct err why = *e;
	auto_free char *recent = NULL;
	int rc;

	if (https.failure.kind == FAILURE_NOT_TLS)
		tokens_drop(tls_hosts, ep->origin.name);
	recent = tokens_get(tls_hosts, ep->origin.name);
	if (recent && policy_tls_is_recent(clock_mono_ms() - strtoull(recent, NULL, 10)))
		ep->state |= ENDPOINT_TLS_RECENT;
	a->base = ep->plain_base;
	rc = attempt_run(a, ret, e);
	if (rc < 0 && !policy_plain_failure_counts(&https.failure, &ret->failure, *ret->code)) {
		*ret = https;
		*e = why;
		return why.code;
	}
	if (rc == 0 || ret->failure.kind == FAILURE_STATUS)
		ep->state |= ENDPOINT_PLAIN;
	return rc;
}

static int request_endpoint(struct attempt *a, struct endpoint *ep, struct response *ret,
			    struct err *e)
{
	unsigned before = ep->state;
	bool plain = a->what && (before & ENDPOINT_PLAIN) && !(before & ENDPOINT_TLS);
	int rc;

	a->endpoint = ep;
	a->base = plain ? ep->plain_base : ep->base;
	rc = attempt_run(a, ret, e);
	if (rc < 0 && policy_should_resolve(ep, &ret->failure))
		endpoint_resolve(&a->repo->operation->settings, ep);
	if (rc < 0 && ret->failure.kind == FAILURE_UNTRUSTED &&
	    (ep->state & ~before & ENDPOINT_INSECURE))
		rc = attempt_run(a, ret, e);
	if (rc < 0 && a->what && !plain && policy_should_try_plain(ep, &ret->failure))
		rc = request_plain(a, ret, e);
	return rc;
}

/* ---- All endpoints ---- */

/* The last failure of a mirror in one round. */
struct mirror_failure {
	const struct endpoint *endpoint;
	struct failure failure;
	struct err err;
};

/* Returns 0, -errno if the request has failed for good, or 1 to go on to the next endpoint. */
static int request_mirror(struct attempt *a, struct endpoint *ep, struct mirror_failure *last,
			  struct response *ret, struct err *e)
{
	bool head = a->x->method && strcmp(a->x->method, "HEAD") == 0;
	int rc = request_endpoint(a, ep, ret, e);
	enum mirror_verdict verdict;

	if (rc == 0) {
		ep->state &= ~(unsigned)ENDPOINT_DEMOTED;
		return 0;
	}
	verdict = policy_after_mirror(&ret->failure, head);
	if (verdict == MIRROR_STOP)
		return rc;
	if (verdict == MIRROR_DEMOTE &&
	    !(atomic_fetch_or(&ep->state, ENDPOINT_DEMOTED) & ENDPOINT_DEMOTED))
		log_warn("registry mirror %s failed for %s; trying the next endpoint: %s", ep->base,
			 a->repo->path, err_text(e));
	if (!last->endpoint || !policy_is_transient(&last->failure))
		*last = (struct mirror_failure){ep, ret->failure, *e};
	return 1;
}

/* Tries the mirrors, the registry, and then those mirrors that had failed in earlier requests. */
static int request_round(struct attempt *a, struct response *ret, struct err *e)
{
	const struct operation *op = a->repo->operation;
	struct endpoint *mirrors = op->endpoints.list.v;
	size_t n = op->endpoints.list.n - 1;
	auto_free bool *skipped = xcalloc(n + 1, sizeof *skipped);
	struct mirror_failure last = {0};
	struct response failed;
	struct err why;
	int rc;

	for (size_t i = 0; i < n; i++) {
		skipped[i] = mirrors[i].state & ENDPOINT_DEMOTED;
		if (!skipped[i] && (rc = request_mirror(a, &mirrors[i], &last, ret, e)) <= 0)
			return rc;
	}
	rc = request_endpoint(a, registry_endpoint(op), ret, e);
	if (rc == 0 || ret->failure.kind == FAILURE_LOCAL)
		return rc;
	failed = *ret;
	why = *e;
	for (size_t i = 0; i < n; i++)
		if (skipped[i] && policy_mirror_is_needed(&mirrors[i], &failed.failure) &&
		    (rc = request_mirror(a, &mirrors[i], &last, ret, e)) <= 0)
			return rc;
	*ret = failed;
	*e = why;
	if (!last.endpoint || (last.err.code == -ENOENT && failed.status))
		return why.code;
	if (policy_is_transient(&last.failure) &&
	    policy_mirror_is_needed(last.endpoint, &failed.failure))
		ret->failure = last.failure;
	return err_set(e, why.code, "%.250s; mirror %.80s: %.170s", why.msg,
		       last.endpoint->origin.name, last.err.msg);
}

/* A URL from an earlier response belongs to the endpoint that sent it, and to no other. */
static struct endpoint *endpoint_of_url(const struct operation *op, const char *url)
{
	struct origin origin;

	if (origin_parse(url, &origin) == 0)
		LIST_EACH (ep, &op->endpoints.list)
			if (origin_equal(&ep->origin, &origin))
				return ep;
	return registry_endpoint(op);
}

/* ---- Retries ---- */

/* A timeout does not count, because each attempt would take that long again. */
static bool is_restarting(const struct repository *repo, const struct failure *f, int code)
{
	const struct operation *op = repo->operation;
	auto_free char *known = NULL;

	if (repo->no_restart_wait || f->kind != FAILURE_CONNECT || code == -ETIMEDOUT)
		return false;
	known = tokens_get(op->registry->known_hosts, registry_endpoint(op)->origin.name);
	return known != NULL;
}

int repository_retry(struct repository *repo, struct registry_conn *conn, struct retry *retry,
		     const struct failure *f, struct err *e)
{
	const struct operation *op = repo->operation;
	const struct err why = *e;
	int64_t ms;

	if (repo->brief && f->kind == FAILURE_SILENT)
		return why.code;
	ms = policy_retry_ms(retry, f, op->settings.attempts, clock_mono_ms(), random_u64());
	if (ms >= 0) {
		/* The registry may come back with TLS. */
		registry_endpoint(op)->state &= ~(unsigned)ENDPOINT_PLAIN;
		return cancel_wait(registry_conn_cancel(conn), (uint64_t)ms, e);
	}
	if (f->kind == FAILURE_STATUS && f->wait_s > 0 && policy_is_transient(f))
		return err_set(e, why.code, "%.330s; it asks to retry after %lld seconds", why.msg,
			       (long long)f->wait_s);
	return why.code;
}

int repository_request(struct repository *repo, struct registry_conn *conn, const char *what,
		       const struct exchange *x, struct response *ret, struct err *e)
{
	struct attempt a = {.repo = repo, .conn = conn, .what = what, .x = x};
	struct err own = ERR_INIT, *why = e ? e : &own;
	struct retry retry = {0};

	if (endpoints_list(repo->operation, why) < 0) {
		*ret = (struct response){.failure.kind = FAILURE_LOCAL};
		return why->code;
	}
	for (;;) {
		int rc = what ? request_round(&a, ret, why)
			      : request_endpoint(&a, endpoint_of_url(repo->operation, x->url), ret,
						 why);

		ret->failure.restarting = is_restarting(repo, &ret->failure, rc);
		if (rc == 0 || x->once)
			return rc;
		rc = repository_retry(repo, conn, &retry, &ret->failure, why);
		if (rc < 0)
			return rc;
	}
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
