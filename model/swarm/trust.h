/*
 * What the nodes of a swarm trust, and who issues their certificates.
 *
 * The issuer is the swarm's root or, during a rotation, the next root. A node's trust consists of
 * the roots that it accepts and the cross-signed certificate that follows its own. The trust digest
 * is a hash of both, so one comparison shows whether a node has to renew its certificate.
 */
#pragma once

#include "base/crypt/crypto.h"
#include "model/swarm/cluster.h"
#include "model/value/external_ca.h"
#include "model/swarm/node.h"

/* Return the issuer's PEM certificate, and its PEM key, which is empty if an external CA has it. */
const char *trust_issuer(const struct cluster *c);
const struct bytes *trust_issuer_key(const struct cluster *c);
/* Returns the PEM roots that nodes should accept, the current one first. The caller frees them. */
char *trust_roots(const struct cluster *c);

/* Computes the trust digest that every node should have. */
void trust_digest(const struct cluster *c, uint8_t ret[SHA256_LEN]);
/* Computes the trust digest of a node from its PEM roots and its PEM chain. */
void trust_digest_of(const char *roots, const char *chain, uint8_t ret[SHA256_LEN]);
/* Returns true if two versions of the cluster object have the same trust digest. */
bool trust_same(const struct cluster *a, const struct cluster *b);
/* Returns true if `reported` is this digest. */
bool trust_is(const struct bytes *reported, const uint8_t digest[SHA256_LEN]);

/* Forgets what the node has reported, so that a rotation waits for its next report. */
void node_trust_forget(struct node *n);

/* Fill in the zeroed TLSInfo of the swarm, or of a node with these PEM roots and this PEM chain. */
void trust_describe(const struct cluster *c, struct tls_info *ret);
void trust_describe_node(const char *roots, const char *chain, struct tls_info *ret);

/* Returns true if `ca`, an entry of the swarm's list, signs with the PEM certificate `root`. */
bool trust_external_signs(const struct cluster *c, const struct external_ca *ca, const char *root);
/* Lists the external CAs that sign with `root`, in order, in the zeroed `ret`. */
void trust_externals(const struct cluster *c, const char *root, struct external_cas *ret);
/* Removes the external CAs that sign with `root` from the swarm's list. */
void trust_externals_drop(struct cluster *c, const char *root);

/*
 * Makes the next root the swarm's root, and replaces both join tokens, which name the root.
 * `random` provides their secrets. Returns 0, or -EINVAL if the next root is unreadable.
 */
int trust_switch(struct cluster *c, const uint8_t random[SHA256_LEN], struct err *e);
