/*
 * The managers' table of one overlay.
 *
 * The table lists the network's tasks and services with their addresses, names and nodes. The
 * managers send a whole table, possibly in parts, and then incremental updates. A stale table has
 * version 0 and needs a whole table again.
 */
#pragma once

#include "agent/network/state/state.h"

struct net_peers {
	struct net_peer *v;
	size_t n;
};
/* A table change, as it must be applied to the kernel. */
struct overlay_delta {
	bool whole; /* replace all peers, ignoring the accumulated `add` and `del` */
	struct net_peers add, del;
	LIST_OF(struct net_ip) gone; /* addresses that are no longer in use on any node */
	uint64_t version;            /* the table's version after the change */
};
void overlay_delta_done(struct overlay_delta *d);
void overlay_updates_done(struct overlay_updates *updates);

/* The table adds its entries to net->balancer, which must outlive it. */
struct overlay_table *overlay_table_new(struct engine_network_live *net);
void overlay_table_free(struct overlay_table *t);
/*
 * Applies a message from the managers and adds the kernel changes to `ret`. Returns -ESTALE as
 * engine_overlay_peers() does.
 */
int overlay_table_apply(struct overlay_table *t, const struct session_peers *m,
			struct overlay_delta *ret);
/* Appends the kernel peers for one entry. Tasks on this node or without a tunnel have none. */
void overlay_table_entry_peers(const struct overlay_table *t, const struct session_peer *s,
			       struct net_peers *ret);
/*
 * Lists the kernel peers of all entries. The caller frees ret->v. Returns false if the table has no
 * version.
 */
bool overlay_table_peers(const struct overlay_table *t, struct net_peers *ret);
/*
 * Records that the kernel has `version`. If `ok` is false, its state is unknown and the table
 * becomes stale.
 */
void overlay_table_applied(struct overlay_table *t, uint64_t version, bool ok);
/* Returns the table's version, or 0 if it is stale or none has arrived. */
uint64_t overlay_table_version(const struct overlay_table *t);
/* Returns the version that has been applied to the kernel. */
uint64_t overlay_table_applied_version(const struct overlay_table *t);

/* Records that the table may be older than the kernel's state. */
void overlay_table_mark_stale(struct overlay_table *t);
/* Returns the entry of a task, service or node, or NULL. It is valid until the table changes. */
const struct session_peer *overlay_table_find(const struct overlay_table *t, const char *id);
void overlay_table_each(const struct overlay_table *t,
			void (*fn)(void *arg, const struct session_peer *p), void *arg);

/* Appends the whole table as a binary session_peers. Returns 0 or -EMSGSIZE. */
int overlay_table_write(const struct overlay_table *t, struct buf *ret);
/* Like overlay_table_version(), but keeps its value when the table becomes stale. */
uint64_t overlay_table_last_version(const struct overlay_table *t);
