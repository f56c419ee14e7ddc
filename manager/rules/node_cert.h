/*
 * By which certificate a node is known when that is not valid now: its last one, as an older one
 * may have been copied long ago. And the one before, while nobody can tell whether the last one has
 * reached it. Pure.
 */
#pragma once

#include <stdbool.h>

#include "base/crypt/crypto.h"
#include "model/swarm/node.h"

/* It is given another, for this request (PEM); `held` is the SHA-256 of the key that it has now. */
void node_cert_next(struct node *n, const char *csr, const struct bytes *held);
/* It has shown that it has the certificate of this key. */
void node_cert_shown(struct node *n, const struct bytes *key);
/* What it has now is known to nobody: any that is valid otherwise will do. */
void node_cert_forget(struct node *n);
bool node_cert_counts(const struct node *n, const uint8_t key_sha256[SHA256_LEN]);
