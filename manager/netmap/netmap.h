/*
 * Who is where in each network: the tables that agents need for their tunnels and their DNS,
 * derived from the store and versioned by it, so that any manager can serve a difference to any
 * agent. What changed lately is kept in a bounded ring a network; whoever is further behind gets
 * the whole table. Called by the dispatcher.
 */
#pragma once

#include "base/frame.h"
#include "manager/store/store.h"
#include "manager/world/world.h"
#include "model/wire/session.h"

struct netmap;

/*
 * What takes longer than a turn of the loop may is done piece by piece, or on the pool; `ready`
 * comes when something of it is there: whoever waited asks again. Without a world all is done at
 * once. The store must not be changed by `ready`.
 */
struct netmap *netmap_new(struct store *s, const struct world *world, void (*ready)(void *arg),
			  void *arg);
void netmap_free(struct netmap *m);

/* Derives everything again: at the start, and after the store was swapped. */
void netmap_reset(struct netmap *m);
/* One applied change, as store_watch.changed() tells it. */
void netmap_event(struct netmap *m, const struct object *old, const struct object *cur);

/* False while a reset is under way: versions say nothing then. */
bool netmap_is_derived(const struct netmap *m);
/* Counts every change of any table; a reset counts too. */
uint64_t netmap_changes(const struct netmap *m);

/* Whether a table has this entry, and it is that node or a container on it. */
bool netmap_is_on(const struct netmap *m, const char *network, const char *key, const char *node);
/* The version of a network's table: what an agent that has all of it says. 0: it has no entry. */
uint64_t netmap_version(const struct netmap *m, const char *network);
/*
 * Calls `send` with the frames (SESSION_PEERS) that bring an agent from version `from` to now; none
 * when there is nothing new, or not yet. A frame is made once and shared by all that need the same.
 * Returns the version reached, which may be older than now: the rest comes with the next call.
 */
uint64_t netmap_frames(struct netmap *m, const char *network, uint64_t from,
		       void (*send)(void *arg, struct frame *f), void *arg);
/*
 * A frame that lets an agent at `version` check what it has: the digest of the whole table, or NULL
 * when there is none of this version (yet). Unref it.
 */
struct frame *netmap_digest(struct netmap *m, const char *network, uint64_t version);
/* Now and then: gives back what was not asked for since the last time. */
void netmap_tidy(struct netmap *m);
