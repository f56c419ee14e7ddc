/*
 * Keys and X.509 certificates.
 *
 * This module creates, parses and verifies ECDSA P-256 keys, the self-signed root and node
 * certificates. As in Docker Swarm, a node certificate has the node ID as CN, the role as OU and
 * the cluster ID as O. The caller supplies the time, nothing is stored, and no OpenSSL type is
 * exposed.
 *
 * All objects are immutable, so pool threads may use them. Certificates have an atomic reference
 * count. Private keys are kept in locked memory and wiped when freed.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/crypt/crypto.h"
#include "base/err.h"

struct pkey; /* a key pair */
struct cert;
struct csr; /* a certificate signing request whose signature has been verified */

/* The OU of a certificate. A root has none. */
enum cert_role { CERT_ROLE_NONE, CERT_ROLE_WORKER, CERT_ROLE_MANAGER };

#define CERT_NAME_MAX 64 /* bytes of a CN, OU or O (X.520) */

#define CERT_ROOT_NS (20LL * 365 * 24 * 3600 * 1000000000) /* lifetime of a root */
#define CERT_NODE_NS (90LL * 24 * 3600 * 1000000000) /* default lifetime of a node certificate */
#define CERT_NODE_MIN_NS (3600LL * 1000000000)       /* minimum lifetime of a node certificate */
#define CERT_BACKDATE_NS (3600LL * 1000000000)       /* allowance for clock skew */

/* A name is empty if it is absent, repeated or too long. */
struct cert_info {
	char common_name[CERT_NAME_MAX + 1];  /* the node ID, or "swarm-ca" for a root */
	char unit[CERT_NAME_MAX + 1];         /* the OU, or "" if absent */
	char organization[CERT_NAME_MAX + 1]; /* the cluster ID, or "" if absent */
	enum cert_role role;                  /* from the OU */
	int64_t not_before_ns, not_after_ns;  /* since the epoch */
	uint8_t sha256[SHA256_LEN];           /* of the whole certificate in DER */
	uint8_t key_sha256[SHA256_LEN];       /* of its public key in DER */
};

/* Certificates in the order of their PEM file: a chain (leaf first) or a set of roots. */
struct certs {
	struct cert **v;
	size_t n;
};

#define auto_pkey CLEANUP(pkey_unref_at) struct pkey
#define auto_cert CLEANUP(cert_unref_at) struct cert
#define auto_csr CLEANUP(csr_free_at) struct csr
#define auto_certs CLEANUP(certs_done) struct certs

/* Returns "swarm-manager", "swarm-worker" or "". */
const char *cert_role_text(enum cert_role role);

/* Generates a P-256 key. Returns 0 or -EIO. */
int pkey_new(struct pkey **ret, struct err *e);
/* Parses an unencrypted P-256 key in PKCS#8 or SEC1 PEM. Returns 0 or -EINVAL. */
int pkey_read(const char *pem, size_t n, struct pkey **ret, struct err *e);
/*
 * Appends the key as unencrypted PKCS#8 PEM. Reserve LIMIT_PEM bytes first, because growing the
 * buffer leaves copies behind, and release it with buf_burn(). Returns 0, -EMSGSIZE or -EIO.
 */
int pkey_write(const struct pkey *k, struct buf *ret, struct err *e);
void pkey_unref(struct pkey *k);
void pkey_unref_at(struct pkey **k);
/* Wipes and frees the buffer's memory. */
void buf_burn(struct buf *b);

/* Appends a PEM signing request for `k`. The CA ignores the request's subject. */
int csr_new(const struct pkey *k, struct buf *ret, struct err *e);
/* Parses a PEM signing request. Returns -EINVAL unless it is self-signed with a P-256 key. */
int csr_read(const char *pem, size_t n, struct csr **ret, struct err *e);
/* Returns true if the request's public key has this digest. */
bool csr_has_key(const struct csr *r, const uint8_t key_sha256[SHA256_LEN]);
void csr_free(struct csr *r);
void csr_free_at(struct csr **r);

/*
 * Creates a self-signed root with CN "swarm-ca", valid for 20 years from an hour before `now_ns`.
 */
int cert_new_root(const struct pkey *k, int64_t now_ns, struct cert **ret, struct err *e);

struct cert_request {
	const char *node_id;    /* CN */
	enum cert_role role;    /* OU; never CERT_ROLE_NONE */
	const char *cluster_id; /* O */
	int64_t now_ns;         /* the certificate is valid from an hour earlier */
	int64_t life_ns;        /* 0 means CERT_NODE_NS; must be at least CERT_NODE_MIN_NS */
};

/*
 * Issues a node certificate for the key in `csr`, signed with `issuer_key`. It never outlives
 * `issuer`. Its SANs are the node ID, the role and, for a manager, "swarm-ca". Returns 0, -EINVAL
 * for an invalid request, or -EKEYEXPIRED if the issuer has expired.
 */
int cert_issue(const struct pkey *issuer_key, const struct cert *issuer, const struct csr *csr,
	       const struct cert_request *what, struct cert **ret, struct err *e);

/* Parses the first certificate in a PEM text. Returns 0 or -EINVAL. */
int cert_read(const char *pem, size_t n, struct cert **ret, struct err *e);
/* Appends the certificate as PEM. Returns 0, -EMSGSIZE or -EIO. */
int cert_write(const struct cert *c, struct buf *ret, struct err *e);
struct cert *cert_ref(struct cert *c);
void cert_unref(struct cert *c);
void cert_unref_at(struct cert **c);
/* The result is valid as long as the certificate. */
const struct cert_info *cert_info(const struct cert *c);
/*
 * Return the issuer name, the subject name and the SubjectPublicKeyInfo as DER, for
 * NodeDescription.TLSInfo. The results are valid as long as the certificate.
 */
void cert_issuer_der(const struct cert *c, const uint8_t **ret, size_t *ret_len);
void cert_subject_der(const struct cert *c, const uint8_t **ret, size_t *ret_len);
void cert_public_key_der(const struct cert *c, const uint8_t **ret, size_t *ret_len);
/* Returns 0, or -EKEYREJECTED if the certificate does not match the key. */
int cert_match(const struct cert *c, const struct pkey *k, struct err *e);

/* Parses all certificates in a PEM text, from 1 to LIMIT_CERTS. Returns 0 or -EINVAL. */
int certs_read(const char *pem, size_t n, struct certs *ret, struct err *e);
/* Appends `c` and takes a new reference to it. */
void certs_add(struct certs *to, struct cert *c);
void certs_done(struct certs *c);

/*
 * Checks the validity period at `at_ns`. Returns 0, -EKEYEXPIRED if the certificate has expired, or
 * -EKEYREJECTED if it is not yet valid.
 */
int cert_timely(const struct cert_info *info, int64_t at_ns, struct err *e);
/*
 * Verifies that chain->v[0], with the rest of `chain` as intermediates, was issued under one of
 * `roots` and is valid at `at_ns`. Returns 0, -EKEYREJECTED or an error of cert_timely(). The
 * roots' own validity periods are ignored, because a root may have been created while the clock was
 * ahead.
 */
int certs_verify(const struct certs *chain, const struct certs *roots, int64_t at_ns,
		 struct err *e);
