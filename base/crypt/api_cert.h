/*
 * Certificates of the API: its CA, its servers and its clients.
 *
 * The API CA is separate from the swarm's root, so neither accepts the other's certificates. What
 * it issues follows RFC 5280 strictly, and is good for either a server or a client, never both. A
 * token's certificate has the token's name as CN, its ID as OU, and API_CERT_TOKEN_MARK as O.
 */
#pragma once

#include "base/crypt/x509.h"

#define API_CERT_TOKEN_MARK "Shoal API token"
#define API_CERT_SERVER_NS (90LL * 24 * 3600 * 1000000000) /* lifetime of a server certificate */

/* The API CA, ready to sign. */
struct api_signer {
	struct cert *cert;
	struct pkey *key;
};

/* Creates a CA. Its validity is unlimited, so that it does not depend on this host's clock. */
int api_signer_new(const char *cluster_id, struct api_signer *ret, struct err *e);
/* Parses a CA's PEM certificate and key. Returns 0 or -EINVAL. */
int api_signer_read(const char *cert, const void *key, size_t key_len, struct api_signer *ret,
		    struct err *e);
void api_signer_done(struct api_signer *s);

/* Returns whether the text is an IP address, or a DNS name that may start with "*.". */
bool api_cert_name_is_valid(const char *name);
/* Issues a server certificate for `key`. All `n` names must be valid, and there must be one. */
int api_cert_server(const struct api_signer *ca, const struct pkey *key, char *const *names,
		    size_t n, int64_t now_ns, struct cert **ret, struct err *e);

struct api_cert_token {
	const char *id, *name;
	int64_t now_ns;
	int64_t expires_ns; /* 0 means never */
};
/* Issues a token's client certificate for the key in `csr`. */
int api_cert_client(const struct api_signer *ca, const struct csr *csr,
		    const struct api_cert_token *token, struct cert **ret, struct err *e);

/* What a verified chain depends on. */
struct api_cert_trust {
	uint8_t root_sha256[SHA256_LEN];
	int64_t until_ns; /* the earliest expiry in the chain, including the root */
};
/*
 * Verifies a TLS client's chain, leaf first, with keys of any type. As in Go, any member of `roots`
 * may end the chain, even if it is not self-signed. Validity periods are checked at `at_ns`, unless
 * that is 0. Returns 0 or -EKEYREJECTED.
 */
int api_cert_verify(const struct certs *chain, const struct certs *roots, int64_t at_ns,
		    struct api_cert_trust *ret, struct err *e);
