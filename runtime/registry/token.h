/*
 * Registry tokens: their cache, and the messages of the token server.
 *
 * A token is reused until it expires. This header is private to runtime/registry.
 */
#pragma once

#include "runtime/registry/http/exchange.h"
#include "runtime/registry/registry.h"

/* A thread-safe cache of Authorization header values. */
struct tokens;
struct tokens *tokens_new(void);
void tokens_free(struct tokens *t);
/* Returns a copy of the cached value, or NULL. Free it with token_free(). */
char *tokens_get(struct tokens *t, const char *key);
/* Caches a copy of `value`, which is valid for `seconds`. */
void tokens_put(struct tokens *t, const char *key, const char *value, int64_t seconds);
void tokens_drop(struct tokens *t, const char *key);
void tokens_clear(struct tokens *t);
void token_free(char *value);

struct token {
	char *value;     /* of the Authorization header; free it with token_free() */
	int64_t seconds; /* its lifetime */
};

/* Answers a Basic challenge. Returns false if `creds` is NULL or has no user name. */
bool token_basic(const struct registry_login *creds, struct token *ret);

/* A request to a token server. `x` points into the other members. */
struct token_request {
	struct exchange x;
	struct buf query;
	char *url;
	struct token basic;
};
/* Builds the request for a Bearer challenge. With `offline`, it asks for an identity token too. */
void token_request_init(struct token_request *r, const struct challenge *c,
			const struct registry_login *creds, const char *scope, bool offline);
void token_request_done(struct token_request *r);
/* Parses the successful response of `server`. `ret_identity` may be NULL. */
int token_read(struct response *a, const char *server, struct token *ret, char **ret_identity,
	       struct err *e);
