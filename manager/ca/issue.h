/*
 * Issues node certificates without blocking the event loop.
 *
 * If the swarm has an external CA for its issuer (model/swarm/trust.h), that CA signs. Otherwise
 * the key in the store does, on the thread pool.
 */
#pragma once

#include "base/crypt/x509.h"
#include "manager/member/member.h"

struct issuing;

struct issue_request {
	const struct world *world;
	const struct ca_transport *transport;
	const struct cluster *cluster;
	const char *csr; /* PEM */
	const char *node;
	enum cert_role role;
	/*
	 * Receives the PEM chain, or NULL and the error, whose code is -EAGAIN if a later attempt
	 * may succeed. `cluster` is the state under which the chain was issued.
	 */
	void (*done)(void *arg, const struct cluster *cluster, const char *chain,
		     const struct err *e);
	void *arg;
};

/*
 * Starts issuing. `r` is read only during the call. Returns a handle that is valid until `done`,
 * which is always called later, from the event loop.
 */
struct issuing *issue_begin(const struct issue_request *r);
/* Suppresses `done`. Accepts NULL. */
void issue_cancel(struct issuing *i);
