/*
 * Deriving a key from a password that a person has chosen.
 */
#pragma once

#include "base/crypt/crypto.h"
#include "base/err.h"

/* Runs scrypt (RFC 7914) with N=32768, r=8 and p=4. It blocks, and needs 32 MiB. */
int password_stretch(const void *password, size_t n, const char *salt, uint8_t ret[SHA256_LEN],
		     struct err *e);
