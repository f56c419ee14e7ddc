/*
 * The token cache and the messages of the token server. See token.h.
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

struct entry {
	char *key, *value;
	uint64_t until_ms;
};

struct tokens {
	pthread_mutex_t lock;
	LIST_OF(struct entry) known;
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
		struct entry *token = &t->known.v[i];

		if (token->until_ms > now && (!key || strcmp(token->key, key) != 0))
			continue;
		free(token->key);
		token_free(token->value);
		*token = t->known.v[--t->known.n];
	}
}

void tokens_clear(struct tokens *t)
{
	(void)pthread_mutex_lock(&t->lock);
	LIST_EACH (token, &t->known)
		token->until_ms = 0;
	tokens_sweep(t, NULL);
	(void)pthread_mutex_unlock(&t->lock);
}

void tokens_free(struct tokens *t)
{
	tokens_clear(t);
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
	*LIST_ADD(&t->known) = (struct entry){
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

/* ---- Answering a challenge ---- */

bool token_basic(const struct registry_login *creds, struct token *ret)
{
	char *plain, *coded;

	if (!creds || !str_is_set(creds->username))
		return false;
	plain = xasprintf("%s:%s", creds->username, str_or_empty(creds->password));
	coded = base64_encode(plain, strlen(plain));
	*ret = (struct token){xasprintf("Basic %s", coded), INT32_MAX};
	token_free(plain);
	token_free(coded);
	return true;
}

static void parameter_add(struct buf *b, const char *name, const char *value)
{
	char *coded = value ? curl_easy_escape(NULL, value, 0) : NULL;

	if (coded)
		(void)buf_addf(b, "%s%s=%s", b->len ? "&" : "", name, coded);
	curl_free(coded);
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

void token_request_init(struct token_request *r, const struct challenge *c,
			const struct registry_login *creds, const char *scope, bool offline)
{
	bool refresh = creds && str_is_set(creds->identity_token);

	*r = (struct token_request){.query = BUF_SECRET(LIMIT_IMAGE_CONFIG)};
	parameter_add(&r->query, "service", c->service);
	if (refresh)
		parameter_add(&r->query, "scope", scope);
	else
		scopes_add(&r->query, scope);
	if (offline)
		parameter_add(&r->query, "offline_token", "true");
	parameter_add(&r->query, "client_id", CLIENT);
	if (refresh) {
		parameter_add(&r->query, "grant_type", "refresh_token");
		parameter_add(&r->query, "refresh_token", creds->identity_token);
		r->x = (struct exchange){.method = "POST",
					 .url = c->realm,
					 .type = "application/x-www-form-urlencoded",
					 .text = buf_text(&r->query),
					 .size = (int64_t)r->query.len};
		return;
	}
	if (creds && token_basic(creds, &r->basic))
		parameter_add(&r->query, "account", creds->username);
	r->url = xasprintf("%s%c%s", c->realm, strchr(c->realm, '?') ? '&' : '?',
			   buf_text(&r->query));
	r->x = (struct exchange){.url = r->url, .authorization = r->basic.value};
}

void token_request_done(struct token_request *r)
{
	buf_done(&r->query);
	free(r->url);
	token_free(r->basic.value);
}

int token_read(struct response *a, const char *server, struct token *ret, char **ret_identity,
	       struct err *e)
{
	struct token_response t = {0};
	const char *token;

	a->text.secret = true;
	if (json_read(&token_response_table, buf_text(&a->text), a->text.len, &t, NULL) < 0)
		return err_set(e, -EPROTO, "token server %s returned invalid JSON", server);
	token = str_is_set(t.token) ? t.token : t.access_token;
	if (str_is_set(token)) {
		ret->value = xasprintf("Bearer %s", token);
		ret->seconds =
			t.expires_in > 0 ? MIN_OF(t.expires_in, (int64_t)INT32_MAX) : TOKEN_S;
		if (ret_identity)
			str_set(ret_identity, t.refresh_token);
	}
	table_done(&token_response_table, &t);
	return ret->value ? 0 : err_set(e, -EPROTO, "token server %s returned no token", server);
}
