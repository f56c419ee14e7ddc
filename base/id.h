/*
 * Random bytes and IDs, and their text encodings.
 *
 * Randomness comes from the kernel. The manager's controllers never call these functions; whoever
 * proposes a change supplies its IDs.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/limits/ids.h"

/* Fills `p` with random bytes. Aborts if getrandom() fails. */
void random_bytes(void *p, size_t n);
uint64_t random_u64(void);

/* Generates a swarm object ID: 25 base36 characters, as in Docker Swarm. */
void id_cluster(char ret[ID_CLUSTER_LEN + 1]);
/* Generates a container, image or network ID: 64 hex characters. */
void id_host(char ret[ID_HOST_LEN + 1]);
/* Encodes big-endian bytes as exactly `len` zero-padded base36 characters and a NUL. */
void id_base36(const uint8_t *bytes, size_t n, char *ret, size_t len);

/* Encodes bytes as lower-case hex. `ret` must hold 2 * n + 1 bytes. */
void hex_encode(const uint8_t *bytes, size_t n, char *ret);
/* Decodes hex. Returns 0, or -EINVAL unless `text` is exactly 2 * n hex digits. */
int hex_decode(const char *text, uint8_t *ret, size_t n);
