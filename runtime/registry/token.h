/*
 * Fetching and caching registry tokens.
 *
 * A token is reused until it expires. This header is private to runtime/registry.
 */
#pragma once

#include "runtime/registry/exchange.h"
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
void token_free(char *value);

/*
 * Answers a challenge. Sets `*ret` to an Authorization value (free it with token_free()) and
 * `*ret_seconds` to its lifetime. If `ret_identity` is not NULL, also requests an identity token.
 * Returns -EACCES if the credentials are rejected.
 */
int token_fetch(struct registry_conn *conn, const struct challenge *c,
		const struct registry_login *creds, const char *scope, bool unverified,
		const char *certs, char **ret, int64_t *ret_seconds, char **ret_identity,
		struct err *e);
