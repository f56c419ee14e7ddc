/*
 * Fast keyed digests of blocks, with GMAC (NIST SP 800-38D) and a fixed nonce.
 *
 * With a random key, two different blocks of 8 KiB have the same digest with a probability below
 * 2^-118, whatever their contents. Two digests reveal the key, so they authenticate nothing, and
 * whoever chooses the contents must see neither the key nor the digests.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define GMAC_KEY_LEN 16
#define GMAC_LEN 16

/* Writes a digest for every `block` bytes of `p`, and one for the rest. */
void gmac_blocks(const uint8_t key[GMAC_KEY_LEN], const void *p, size_t n, size_t block,
		 uint8_t *ret);
