/*
 * Signing by an external CA, with cfssl's HTTP API (doc/api/endpoint_sign.txt in cfssl).
 *
 * The URLs of the CAs that sign with the wanted root are tried in order, until one returns a
 * certificate that the caller accepts.
 */
#pragma once

#include "base/crypt/x509.h"
#include "manager/member/member.h"

struct cfssl_call;

struct cfssl_request {
	const struct ca_transport *transport;
	const struct cluster *cluster; /* has the list of external CAs */
	const char *root;              /* PEM of the root that must sign */
	const char *csr;               /* PEM */
	/* The subject of a node certificate, or NULL to have a root cross-signed. */
	const struct cert_request *node;
	void *arg;
	/* Validates a returned certificate. After an error, the next URL is tried. */
	int (*check)(void *arg, struct cert *cert, struct err *e);
	/* Receives the accepted certificate as PEM, or NULL and an error with the code -EAGAIN. */
	void (*done)(void *arg, const char *cert, const struct err *e);
};

/*
 * Starts signing. `r` is read only during the call. Returns a handle that is valid until `done`,
 * which is called from the event loop, or NULL with `e`.
 */
struct cfssl_call *cfssl_sign(const struct cfssl_request *r, struct err *e);
/* Aborts a call and suppresses its `done`. Accepts NULL. */
void cfssl_cancel(struct cfssl_call *c);
