/*
 * The network tables that agents need for tunnels, load balancing and DNS.
 *
 * A table lists the endpoints in one network and their nodes. Tables are derived from the store and
 * use its version numbers, so any manager can send a delta to any agent. Each network keeps its
 * recent changes in a bounded ring; an agent that is further behind gets the whole table. The
 * dispatcher is the only caller.
 */
#pragma once

#include "base/frame.h"
#include "manager/store/store.h"
#include "manager/world/world.h"
#include "model/wire/session.h"

struct netmap;

/*
 * Creates the tables. Work that is too long for one event-loop iteration is done in slices or on
 * the thread pool, and `ready` is called when some of it finishes, so that waiting callers can
 * retry. `ready` must not modify the store. If `world` is NULL, all work is synchronous.
 */
struct netmap *netmap_new(struct store *s, const struct world *world, void (*ready)(void *arg),
			  void *arg);
void netmap_free(struct netmap *m);

/* Derives all tables from scratch. Call after the store was replaced by a snapshot. */
void netmap_reset(struct netmap *m);
/* Updates the tables for one change, as reported by store_watch.changed(). */
void netmap_event(struct netmap *m, const struct object *old, const struct object *cur);

/* Returns false while a reset is in progress. Versions are meaningless until it completes. */
bool netmap_is_derived(const struct netmap *m);
/* Returns a counter that increases with every change to any table, and with every reset. */
uint64_t netmap_changes(const struct netmap *m);

/* Returns whether the table has the entry `key`, and it is `node` or a container on `node`. */
bool netmap_is_on(const struct netmap *m, const char *network, const char *key, const char *node);
/* Returns the current version of a network's table, or 0 if it has no table. */
uint64_t netmap_version(const struct netmap *m, const char *network);
/*
 * Calls `send` with the SESSION_PEERS frames that update an agent from version `from`. Sends
 * nothing if the agent is up to date or the frames are not ready. Frames are encoded once and
 * shared. Returns the version reached; if that is not the current one, call again for the rest.
 */
uint64_t netmap_frames(struct netmap *m, const char *network, uint64_t from,
		       void (*send)(void *arg, struct frame *f), void *arg);
/*
 * Returns a frame with the digest of the table at `version`, which the agent uses to verify its
 * copy, or NULL if that is not available (yet). The caller must unref the frame.
 */
struct frame *netmap_digest(struct netmap *m, const char *network, uint64_t version);
/* Frees the cached whole tables that were not used since the last call. Call periodically. */
void netmap_tidy(struct netmap *m);
