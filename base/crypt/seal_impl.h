/*
 * Internals shared by seal.c and seal_key.c.
 */
#pragma once

#include "base/crypt/crypto.h"
#include "base/crypt/seal.h"
#include "base/crypt/secret_memory.h"

struct seal_key {
	int refs;
	uint8_t *bytes; /* SEAL_KEY_LEN bytes of locked memory */
};

struct seal_key *seal_key_wrap(const uint8_t *bytes);
