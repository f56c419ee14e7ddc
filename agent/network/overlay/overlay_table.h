/*
 * The table of an overlay.
 */
#pragma once

#include "agent/network/state/state.h"

struct net_peers {
	struct net_peer *v;
	size_t n;
};
/* What the kernel must be told of a change. */
struct overlay_delta {
	bool whole; /* the whole table, whatever is in `add` and `del` */
	struct net_peers add, del;
	LIST_OF(struct net_ip) gone; /* addresses that nobody has any more, on any node */
	uint64_t version;            /* the table's version after it */
};
void overlay_delta_done(struct overlay_delta *d);
struct overlay_table *overlay_table_new(struct engine_network_live *net);
/* Adds what the managers sent. -ESTALE as engine_overlay_peers(). */
int overlay_table_lay(struct overlay_table *t, const struct session_peers *m,
		      struct overlay_delta *ret);
/* Adds where an entry is, for the kernel. Nothing for one on this node or without a tunnel. */
void overlay_table_places(const struct overlay_table *t, const struct session_peer *s,
			  struct net_peers *ret);
/* All except this node's own; free ret->v. False: nothing is known. */
bool overlay_table_peers(const struct overlay_table *t, struct net_peers *ret);
/* The kernel has taken it, or (!ok) could not: then it is not known what the kernel has. */
void overlay_table_applied(struct overlay_table *t, uint64_t version, bool ok);
uint64_t overlay_table_version(const struct overlay_table *t);
uint64_t overlay_table_done_version(const struct overlay_table *t);

/* Whether it is complete, and no older than what the kernel has; and saying that it may be. */
bool overlay_table_is_sure(const struct overlay_table *t);
void overlay_table_mark_stale(struct overlay_table *t);
/* The entry of a task, service or node, or NULL; and all of them. */
const struct session_peer *overlay_table_find(const struct overlay_table *t, const char *id);
void overlay_table_each(const struct overlay_table *t,
			void (*fn)(void *arg, const struct session_peer *p), void *arg);

/* Appends the whole table (session_peers) in binary form. 0 or -EMSGSIZE. */
int overlay_table_write(const struct overlay_table *t, struct buf *ret);
/* Returns the version of the table's contents. It stays when the table becomes stale. */
uint64_t overlay_table_last_version(const struct overlay_table *t);
