/*
 * HMAC-SHA-256 (RFC 2104) of a message that arrives in pieces.
 */
#pragma once

#include "base/crypt/crypto.h"

struct hmac;

struct hmac *hmac_new(const void *key, size_t n);
void hmac_add(struct hmac *h, const void *p, size_t n);
/* Returns the code of all that was added. Only hmac_free() may follow. */
void hmac_finish(struct hmac *h, uint8_t ret[SHA256_LEN]);
void hmac_free(struct hmac *h);
