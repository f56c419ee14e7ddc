/*
 * Tokens of registries: fetched once, used until they end. Used inside runtime/registry only.
 */
#pragma once

#include "runtime/registry/exchange.h"
#include "runtime/registry/registry.h"

/* Authorization headers that a registry has taken, by whom and for what they are. */
struct tokens;
struct tokens *tokens_new(void);
void tokens_free(struct tokens *t);
/* The header's value, or NULL. Free with token_free(). */
char *tokens_get(struct tokens *t, const char *key);
/* `seconds`: how long it is valid. */
void tokens_put(struct tokens *t, const char *key, const char *value, int64_t seconds);
void tokens_drop(struct tokens *t, const char *key);
void token_free(char *value);

/*
 * What the challenge asks for: a header's value, and for how long it is good. -EACCES when the
 * login is refused.
 */
int token_fetch(struct registry_conn *conn, const struct challenge *c,
		const struct registry_login *creds, const char *scope, bool unverified,
		const char *certs, char **ret, int64_t *ret_seconds, char **ret_identity,
		struct err *e);
