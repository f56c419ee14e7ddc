/*
 * The certificates in certs.d.
 *
 * In a directory HOST[:PORT], each NAME.crt is trusted in addition to the system's CAs, and
 * NAME.cert with NAME.key is a client certificate. This header is private to runtime/registry.
 */
#pragma once

#include "base/buf.h"
#include "runtime/registry/origin.h"

struct registry_certs {
	struct buf authorities; /* in PEM format */
	char *cert, *key;       /* the paths of the client certificate, or NULL */
};

/*
 * Loads the certificates for a request to `target` on behalf of `registry`. The CAs of both are
 * trusted, and the target's own client certificate is preferred. Call registry_certs_done() in any
 * case.
 */
int registry_certs_load(const char *root, const struct origin *target,
			const struct origin *registry, struct registry_certs *ret, struct err *e);
void registry_certs_done(struct registry_certs *c);
