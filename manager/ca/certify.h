/*
 * Gives a node its identity in the swarm.
 *
 * Every node needs a certificate, and a manager also needs a Raft ID and an address. Both joining
 * and certificate renewal use these functions.
 */
#pragma once

#include "base/crypt/x509.h"
#include "base/stream/stream.h"
#include "manager/ca/issue.h"
#include "manager/member/member.h"

/*
 * Starts issuing a certificate under this manager's state, which must have the cluster. `r` needs
 * only the request, the node, the role and the callback. Otherwise like issue_begin().
 */
struct issuing *certify(struct manager *m, struct issue_request r);
/*
 * Issues a certificate to this manager itself, for when its own is no longer valid and it cannot
 * ask another. Sets the chain and the roots in `ret`. Fails unless the state is readable, has the
 * issuer's key, and lists the node as a manager with `raft_id`.
 */
int certify_self(struct manager *m, const char *csr, const char *node, uint64_t raft_id,
		 struct session_cert *ret, struct err *e);
/* Returns a random non-zero Raft ID of 63 bits, so that it fits in a JSON integer. */
uint64_t certify_raft_id(const struct world *world);
/*
 * Returns a node's listen address as "IP:PORT". If `wanted` is NULL or has no specific IP, the
 * peer's source IP is used; the port defaults to 2377. The caller frees the result.
 */
char *certify_address(const char *wanted, const struct stream_peer *peer);
