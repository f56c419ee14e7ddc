/*
 * Join tokens and unlock keys.
 *
 * Both use Swarm's text format: SWMTKN-1-<SHA-256 of the root certificate>-<secret> and
 * SWMKEY-1-<key>. A joining node takes the root's digest from the token, and the CA
 * (manager/ca/ca.h) checks the secret.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/crypt/crypto.h"
#include "base/err.h"

#define TOKEN_SECRET_LEN 16
#define TOKEN_TEXT_LEN 85 /* "SWMTKN-1-", 50 digest characters, "-", 25 secret characters */
#define UNLOCK_KEY_LEN 32
#define UNLOCK_TEXT_LEN 52 /* "SWMKEY-1-" and 43 characters of base64 */

struct join_token {
	uint8_t root_sha256[SHA256_LEN]; /* of the cluster's root certificate in DER */
	uint8_t secret[TOKEN_SECRET_LEN];
};

/* Creates a token with a new random secret. */
void join_token_new(const uint8_t root_sha256[SHA256_LEN], struct join_token *ret);
void join_token_format(const struct join_token *t, char ret[TOKEN_TEXT_LEN + 1]);
/* Returns 0 or -EINVAL. The error message never includes the token. */
int join_token_parse(const char *text, struct join_token *ret, struct err *e);

void unlock_key_format(const uint8_t key[UNLOCK_KEY_LEN], char ret[UNLOCK_TEXT_LEN + 1]);
/* Returns 0 or -EINVAL. */
int unlock_key_parse(const char *text, uint8_t ret[UNLOCK_KEY_LEN], struct err *e);
