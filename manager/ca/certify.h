/*
 * Gives a node its identity in the swarm.
 *
 * Every node needs a certificate, and a manager also needs a Raft ID and an address. Both joining
 * and certificate renewal use these functions.
 */
#pragma once

#include "base/crypt/x509.h"
#include "base/stream/stream.h"
#include "manager/member/member.h"

/*
 * Signs a PEM request with the swarm's root key. The caller frees the PEM certificate in `*ret`.
 * Fails like ca_issue(), or with -EAGAIN if this manager does not have the swarm's state yet.
 */
int certify(struct manager *m, const char *csr, const char *node, enum cert_role role, char **ret,
	    struct err *e);
/*
 * Issues a certificate to this manager itself, for when its own is no longer valid and it cannot
 * ask another. Fails unless the state is readable and lists the node as a manager with `raft_id`.
 */
int certify_self(struct manager *m, const char *csr, const char *node, uint64_t raft_id, char **ret,
		 struct err *e);
/* Returns a random non-zero Raft ID of 63 bits, so that it fits in a JSON integer. */
uint64_t certify_raft_id(const struct world *world);
/*
 * Returns a node's listen address as "IP:PORT". If `wanted` is NULL or has no specific IP, the
 * peer's source IP is used; the port defaults to 2377. The caller frees the result.
 */
char *certify_address(const char *wanted, const struct stream_peer *peer);
