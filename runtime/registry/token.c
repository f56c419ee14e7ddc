/*
 * The token cache and the client of the token server. See token.h.
 */
#include "runtime/registry/token.h"

#include <string.h>

#include <curl/curl.h>

#include "base/clock.h"
#include "base/limits/image.h"
#include "base/text/base64.h"

#define TOKEN_S 60      /* lifetime of a token if the server states none */
#define TOKEN_EARLY_S 5 /* renew a token this long before it expires */
#define CLIENT "shoal"

struct token_response {
	char *token;
	char *access_token;
	char *refresh_token;
	int64_t expires_in;
};
static const struct field token_response_fields[] = {
	FIELD_STR(struct token_response, 0, token, "token", 0),
	FIELD_STR(struct token_response, 0, access_token, "access_token", 0),
	FIELD_STR(struct token_response, 0, refresh_token, "refresh_token", 0),
	FIELD_I64(struct token_response, 0, expires_in, "expires_in", 0),
};
static TABLE_DEFINE(token_response, token_response_fields);

/* ---- The cache ---- */

struct token {
	char *key, *value;
	uint64_t until_ms;
};

struct tokens {
	pthread_mutex_t lock;
	LIST_OF(struct token) known;
};

void token_free(char *value)
{
	if (value)
		mem_burn(value, strlen(value));
}

struct tokens *tokens_new(void)
{
	struct tokens *t = xcalloc(1, sizeof *t);

	(void)pthread_mutex_init(&t->lock, NULL);
	return t;
}

/* Drops `key` and all expired tokens. The caller holds the lock. */
static void tokens_sweep(struct tokens *t, const char *key)
{
	uint64_t now = clock_mono_ms();

	for (size_t i = t->known.n; i-- > 0;) {
		struct token *token = &t->known.v[i];

		if (token->until_ms > now && (!key || strcmp(token->key, key) != 0))
			continue;
		free(token->key);
		token_free(token->value);
		*token = t->known.v[--t->known.n];
	}
}

void tokens_free(struct tokens *t)
{
	LIST_EACH (token, &t->known)
		token->until_ms = 0;
	tokens_sweep(t, NULL);
	free(t->known.v);
	(void)pthread_mutex_destroy(&t->lock);
	free(t);
}

char *tokens_get(struct tokens *t, const char *key)
{
	char *ret = NULL;

	(void)pthread_mutex_lock(&t->lock);
	tokens_sweep(t, NULL);
	LIST_EACH (token, &t->known)
		if (strcmp(token->key, key) == 0)
			ret = xstrdup(token->value);
	(void)pthread_mutex_unlock(&t->lock);
	return ret;
}

void tokens_put(struct tokens *t, const char *key, const char *value, int64_t seconds)
{
	(void)pthread_mutex_lock(&t->lock);
	tokens_sweep(t, key);
	if (t->known.n >= LIMIT_TOKENS) /* evict any token; it can be fetched again */
		t->known.v[0].until_ms = 0, tokens_sweep(t, NULL);
	*LIST_ADD(&t->known) = (struct token){
		.key = xstrdup(key),
		.value = xstrdup(value),
		.until_ms = clock_mono_ms() + (uint64_t)MAX_OF(seconds - TOKEN_EARLY_S, 1) * 1000};
	(void)pthread_mutex_unlock(&t->lock);
}

void tokens_drop(struct tokens *t, const char *key)
{
	(void)pthread_mutex_lock(&t->lock);
	tokens_sweep(t, key);
	(void)pthread_mutex_unlock(&t->lock);
}

/* ---- Fetching a token ---- */

static char *basic_of(const struct registry_login *creds)
{
	char *plain = xasprintf("%s:%s", creds->username, str_or_empty(creds->password));
	char *coded = base64_encode(plain, strlen(plain));
	char *ret = xasprintf("Basic %s", coded);

	mem_burn(plain, strlen(plain));
	mem_burn(coded, strlen(coded));
	return ret;
}

static void parameter_add(struct buf *b, const char *name, const char *value)
{
	char *coded = value ? curl_easy_escape(NULL, value, 0) : NULL;

	if (coded)
		(void)buf_addf(b, "%s%s=%s", b->len ? "&" : "", name, coded);
	curl_free(coded);
}

static int token_read(const struct response *a, const char *realm, char **ret, int64_t *ret_seconds,
		      char **ret_identity, struct err *e)
{
	struct token_response t = {0};
	const char *token;

	if (a->status == 401 || a->status == 403)
		return err_set(e, -EACCES,
			       "unauthorized: incorrect username or password, or no access");
	if (a->status >= 300)
		return err_set(e, -EREMOTEIO, "token server %.200s returned HTTP status %d", realm,
			       a->status);
	if (json_read(&token_response_table, buf_text(&a->text), a->text.len, &t, e) < 0)
		return err_set(e, -EPROTO, "token server %.200s returned invalid JSON", realm);
	token = str_is_set(t.token) ? t.token : t.access_token;
	if (str_is_set(token)) {
		*ret = xasprintf("Bearer %s", token);
		*ret_seconds = t.expires_in > 0 ? t.expires_in : TOKEN_S;
		if (ret_identity)
			*ret_identity = xstrdup(t.refresh_token);
	}
	table_done(&token_response_table, &t);
	return *ret ? 0 : err_set(e, -EPROTO, "token server %.200s returned no token", realm);
}

/* Refuses to send credentials over plain HTTP, unless the registry itself is insecure. */
static int realm_check(const char *realm, bool unverified, const struct registry_login *creds,
		       struct err *e)
{
	if (strncmp(realm, "https://", 8) == 0)
		return 0;
	if (strncmp(realm, "http://", 7) != 0)
		return err_set(e, -EPROTO,
			       "the registry's token server %.200s is not an HTTP or HTTPS URL",
			       realm);
	if (creds && !unverified)
		return err_set(
			e, -EACCES,
			"refusing to send credentials to token server %.200s over plain HTTP",
			realm);
	return 0;
}

/* A GET request has one query parameter for each scope. */
static void scopes_add(struct buf *b, const char *scope)
{
	auto_free char *copy = xstrdup(str_or_empty(scope));
	char *rest = copy;

	for (const char *one; (one = strsep(&rest, " "));)
		if (*one)
			parameter_add(b, "scope", one);
}

int token_fetch(struct registry_conn *conn, const struct challenge *c,
		const struct registry_login *creds, const char *scope, bool unverified,
		const char *certs, char **ret, int64_t *ret_seconds, char **ret_identity,
		struct err *e)
{
	bool refresh = creds && str_is_set(creds->identity_token);
	bool named = creds && str_is_set(creds->username);
	char *basic = named && !refresh ? basic_of(creds) : NULL;
	auto_buf query = BUF_SECRET(LIMIT_IMAGE_CONFIG);
	auto_free char *url = NULL;
	struct exchange x = {.unverified = unverified, .certs = certs, .authorization = basic};
	struct response a;
	int rc;

	*ret = NULL;
	if (!c->bearer) {
		*ret = basic;
		*ret_seconds = INT32_MAX;
		return basic ? 0 : err_set(e, -EACCES, "no basic auth credentials");
	}
	rc = realm_check(c->realm, unverified, refresh || named ? creds : NULL, e);
	if (rc < 0) {
		token_free(basic);
		return rc;
	}
	parameter_add(&query, "service", c->service);
	if (refresh)
		parameter_add(&query, "scope", scope);
	else
		scopes_add(&query, scope);
	if (ret_identity)
		parameter_add(&query, "offline_token", "true");
	parameter_add(&query, "client_id", CLIENT);
	if (refresh) {
		parameter_add(&query, "grant_type", "refresh_token");
		parameter_add(&query, "refresh_token", creds->identity_token);
		x.method = "POST";
		x.type = "application/x-www-form-urlencoded";
		x.text = buf_text(&query);
		x.size = (int64_t)query.len;
		x.url = c->realm;
	} else {
		if (named)
			parameter_add(&query, "account", creds->username);
		url = xasprintf("%s%c%s", c->realm, strchr(c->realm, '?') ? '&' : '?',
				buf_text(&query));
		x.url = url;
	}
	rc = registry_conn_exchange(conn, &x, &a, e);
	token_free(basic);
	if (rc < 0)
		return err_wrap(e, "cannot get a token");
	rc = token_read(&a, c->realm, ret, ret_seconds, ret_identity, e);
	a.text.secret = true;
	response_done(&a);
	return rc;
}
