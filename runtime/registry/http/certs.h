/*
 * The certificates in certs.d.
 *
 * In a directory HOST[:PORT], each NAME.crt is trusted in addition to the system's CAs, and
 * NAME.cert with NAME.key is a client certificate. This header is private to runtime/registry.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"
#include "runtime/registry/policy/origin.h"

struct registry_certs {
	struct buf authorities; /* in PEM format */
	char *cert, *key;       /* the paths of the client certificate, or NULL */
	struct err skipped;     /* why a file could not be used, if `code` is set */
};

/*
 * Loads the directories of `target` and `registry` below `root`. Skips unreadable files and
 * incomplete pairs, which the connection may not need. Free `ret` with registry_certs_done().
 */
void registry_certs_load(const char *root, const struct origin *target,
			 const struct origin *registry, struct registry_certs *ret);
/* Adds the certificates of a file to `authorities`. */
void registry_certs_trust(struct registry_certs *c, const char *path);
void registry_certs_done(struct registry_certs *c);
