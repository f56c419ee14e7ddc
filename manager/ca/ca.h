/*
 * The swarm's certificate authority.
 *
 * It creates the root certificate, issues node certificates and validates join tokens. The
 * functions work only on their arguments, and know nothing about the store or streams.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/crypt/x509.h"
#include "base/err.h"
#include "model/swarm/cluster.h"
#include "model/value/token.h"

struct ca {
	struct pkey *key; /* NULL if the CA is used only for verification */
	struct cert *root;
};

#define auto_ca CLEANUP(ca_done) struct ca

/* Creates a root key and certificate. The caller releases them with ca_done(). */
int ca_new(int64_t now_ns, struct ca *ret, struct err *e);
/* Loads a CA from PEM; `key` may be empty. Returns -EKEYREJECTED if the key does not match. */
int ca_load(const char *root_pem, const struct bytes *key, struct ca *ret, struct err *e);
void ca_done(struct ca *ca);

/* Returns the root certificate's SHA-256, for tokens and pinning. Valid as long as `ca` is. */
const uint8_t *ca_root_sha256(const struct ca *ca);

/*
 * Signs a PEM request and appends the PEM certificate to `ret`. Fails like cert_issue(), or with
 * -ENOKEY if `ca` has no key.
 */
int ca_issue(const struct ca *ca, const char *csr_pem, size_t csr_len,
	     const struct cert_request *what, struct buf *ret, struct err *e);

/*
 * Signs a PEM request with the key of the swarm's issuer (model/swarm/trust.h). The caller frees
 * the PEM chain in `*ret`. Fails like ca_issue().
 */
int ca_cluster_issue(const struct cluster *c, const char *csr, const struct cert_request *what,
		     char **ret, struct err *e);
/* Returns the PEM chain for a node's PEM certificate `leaf`. The caller frees it. */
char *ca_chain(const struct cluster *c, const char *leaf);
/*
 * Checks that the swarm's issuer signed `leaf`, and that nodes accept it before, during and after
 * the rotation in progress, if any. Returns 0 or a negative errno.
 */
int ca_leaf_check(const struct cluster *c, struct cert *leaf, struct err *e);
/* Appends a PEM request for a key that is discarded, to find out whether issuing works. */
int ca_trial_csr(struct buf *ret, struct err *e);

/*
 * Finds the role that the token `text` grants, given the swarm's `worker` and `manager` tokens.
 * Returns 0, -EINVAL if it is malformed, or -EACCES if it belongs to another swarm or has been
 * rotated. Always compares with both tokens, in constant time.
 */
int ca_join_role(const char *text, const char *worker, const char *manager, enum cert_role *ret,
		 struct err *e);

/* Generates a new join token for this CA. */
void ca_token_new(const struct ca *ca, char ret[TOKEN_TEXT_LEN + 1]);

/* Returns when to renew a certificate: between 50% and 80% of its lifetime, chosen by `random`. */
int64_t ca_renew_at(const struct cert_info *info, uint64_t random);
