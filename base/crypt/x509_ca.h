/*
 * Root certificates from outside, and cross-signing.
 *
 * An operator may supply the swarm's root, so its key and extensions are not known in advance. A
 * cross-signed certificate has the subject and key of a new root and is signed by the old one, so
 * that certificates issued under the new root verify under both (RFC 4158, section 1.5).
 */
#pragma once

#include "base/crypt/x509.h"

/*
 * Parses an unencrypted RSA or ECDSA key in PKCS#1, SEC1 or PKCS#8 PEM. Returns -EINVAL for any
 * other key, and for one that is too weak for TLS.
 */
int pkey_read_ca(const char *pem, size_t n, struct pkey **ret, struct err *e);
/*
 * Checks that `c` is a self-signed CA certificate with a supported key, and that it may sign a
 * successor. Returns 0 or -EINVAL.
 */
int cert_root_check(const struct cert *c, struct err *e);
/* Like cert_new_root(), with another common name. */
int cert_new_root_named(const struct pkey *k, const char *name, int64_t now_ns, struct cert **ret,
			struct err *e);
/* Cross-signs `root` with `issuer`. Returns 0 or -EIO. */
int cert_cross_sign(const struct pkey *issuer_key, const struct cert *issuer,
		    const struct cert *root, struct cert **ret, struct err *e);
/* Appends a PEM request for another CA to cross-sign `root`, whose key is `k`. */
int csr_new_cross(const struct pkey *k, const struct cert *root, struct buf *ret, struct err *e);
/*
 * Verifies a node's chain as its TLS peers do: with key strength, constraints and the key usages
 * that its role needs, but without validity periods. Returns 0 or -EKEYREJECTED.
 */
int certs_verify_node(const struct certs *chain, const struct certs *roots, struct err *e);
