/*
 * Internals shared by seal.c and seal_key.c.
 */
#pragma once

#include "base/crypt/crypto.h"
#include "base/crypt/seal.h"
#include "base/crypt/secret_memory.h"

#define SEAL_FIRST_NUMBER 1

struct seal_key {
	int refs;
	uint8_t *bytes;               /* SEAL_KEY_LEN bytes of locked memory */
	uint8_t number;               /* identifies the key in a record's header; never 0 */
	struct seal_key *predecessor; /* a reference, or NULL */
};
