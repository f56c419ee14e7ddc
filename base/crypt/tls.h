/*
 * A node's TLS identity.
 *
 * An identity holds the node's key, its certificate chain and the roots that it trusts. It is
 * created when the certificate is loaded or renewed, and is shared by all streams.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/crypt/x509.h"

/* Immutable, with an atomic reference count. */
struct tls_identity;

/*
 * Creates an identity. `chain` starts with the node's certificate, and `roots` are the cluster's;
 * the caller keeps ownership of both and of `key`. The roots are also presented to peers, so that a
 * joining node can check them against its token. Returns -EKEYREJECTED if the key does not match
 * the certificate. The validity period is not checked here; peers check it in each handshake.
 */
int tls_identity_new(struct pkey *key, const struct certs *chain, const struct certs *roots,
		     struct tls_identity **ret, struct err *e);
struct tls_identity *tls_identity_ref(struct tls_identity *id);
void tls_identity_unref(struct tls_identity *id);
/* Returns the node's certificate, which is valid as long as the identity. */
const struct cert *tls_identity_cert(const struct tls_identity *id);
/* Returns true if `root` is one of the identity's roots. */
bool tls_identity_trusts(const struct tls_identity *id, const struct cert *root);
