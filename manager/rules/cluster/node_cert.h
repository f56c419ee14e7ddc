/*
 * Which expired certificate still identifies a node.
 *
 * Only the most recently issued one does, because an older one may have been copied long ago. The
 * one before it also counts until the node has proved that it received the latest. All functions
 * are pure.
 */
#pragma once

#include <stdbool.h>

#include "base/crypt/crypto.h"
#include "model/swarm/node.h"

/* Records a new certificate for `csr` (PEM). `held` is the SHA-256 of the node's current key. */
void node_cert_next(struct node *n, const char *csr, const struct bytes *held);
/* Records that the node has presented the certificate for this key. */
void node_cert_shown(struct node *n, const struct bytes *key);
/* Forgets the node's keys, after which any otherwise valid certificate is accepted. */
void node_cert_forget(struct node *n);
/* Returns true if a certificate for this key still identifies the node. */
bool node_cert_counts(const struct node *n, const uint8_t key_sha256[SHA256_LEN]);
