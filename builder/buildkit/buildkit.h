/*
 * The daemon's side of BuildKit's protocol.
 *
 * A client opens two kinds of connections. On a control connection it calls the daemon, to request
 * builds and follow their progress. On a session the daemon calls the client, for files and
 * secrets.
 *
 * Both functions take ownership of `fd`, and block until the client closes it or `stopping` is set.
 * `early` holds the bytes that were already read from it, or is NULL.
 */
#pragma once

#include "base/buf.h"
#include "base/cancel.h"

struct build_exports;
struct builder;
struct strs;

/* Learns what a client has done on a control connection. It is called on the calls' threads. */
struct buildkit_observer {
	void (*built)(void *arg, const struct build_exports *exports,
		      const struct strs *entitlements, bool failed);
	void (*pruned)(void *arg, bool failed);
	void *arg;
};

/* `observer` may be NULL. */
int buildkit_serve(struct builder *builder, const struct buildkit_observer *observer, int fd,
		   const struct buf *early, struct cancel *stopping, struct err *e);
/* Makes the session available to builds that name `id`. `shared_key` may be NULL. */
int buildkit_serve_session(const char *id, const char *shared_key, int fd, const struct buf *early,
			   struct cancel *stopping, struct err *e);
