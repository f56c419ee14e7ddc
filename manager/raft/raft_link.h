/*
 * The transport for Raft messages between managers.
 *
 * A dialer keeps one stream open to each other manager. Each snapshot gets a stream of its own, so
 * that heartbeats never queue behind it; that stream stays open until the snapshot is acknowledged.
 * Messages that cannot be sent are dropped, because Raft retransmits. Addresses come from a
 * callback.
 */
#pragma once

#include "base/stream/stream.h"
#include "manager/raft/raft_node.h"
#include "manager/raft/rollback_detect.h"

struct raft_link;

struct raft_link_config {
	struct stream_hub *hub;
	void *arg;
	/* Looks up a manager's address ("IP:PORT"). Returns -ENOENT if it is not known yet. */
	int (*address)(void *arg, const char *node, char ret[STREAM_ADDRESS_MAX]);
	/* Delivers a message from `node`. Returning an error closes the stream. */
	int (*receive)(void *arg, const char *node, const void *p, size_t n, struct err *e);
	/* Called when `node` refuses or closes one of our streams with -EACCES. */
	void (*refused)(void *arg, const char *node);
	/* Called when a stream to or from `node` opens. May be NULL. */
	void (*reached)(void *arg, const char *node);
	/* Fills in the rollback mark for `node`, or returns false to send none. May be NULL. */
	bool (*rollback_mark)(void *arg, const char *node, struct rollback_mark *ret);
	/* Checks the rollback mark from `node`. -ESTALE means an old copy. May be NULL. */
	int (*check_mark)(void *arg, const char *node, const struct rollback_mark *other,
			  struct err *e);
	/* Called when another manager reports that our state is an old copy. May be NULL. */
	void (*outdated)(void *arg, const struct err *why);
};

struct raft_link *raft_link_new(const struct raft_link_config *config);
/* Closes all streams, then calls `done` and frees the link. */
void raft_link_close(struct raft_link *l, void (*done)(void *arg), void *arg);

/* Returns the transport for raft_node_config. */
struct raft_transport raft_link_transport(struct raft_link *l);
/* Takes over an accepted STREAM_RAFT or STREAM_SNAPSHOT stream and calls stream_start(). */
void raft_link_accept(struct raft_link *l, struct stream *s, const struct stream_peer *peer);
/* Keeps a stream open to this manager, so that an election does not have to wait for one. */
void raft_link_reach(struct raft_link *l, const char *node);
/* Closes the streams to a node that is no longer a manager or has moved. */
void raft_link_forget(struct raft_link *l, const char *node);
/* Closes the streams to nodes that are no longer managers, and redials managers that have moved. */
void raft_link_review(struct raft_link *l, bool (*is_manager)(void *arg, const char *node));
/*
 * Iterates over unreachable managers. Returns the one after `node` (the first if `node` is NULL)
 * and its error in `ret`, or NULL at the end. Both are valid for this event-loop iteration.
 */
const char *raft_link_lost(const struct raft_link *l, const char *node, const struct err **ret);
/* Sends the current rollback mark to all connected managers. */
void raft_link_notify(struct raft_link *l);
/* Returns whether a stream to or from `node` is open. */
bool raft_link_is_up(const struct raft_link *l, const char *node);
/* Returns whether `node` has sent nothing for LIMIT_RAFT_DEAD_MS. Two followers are silent. */
bool raft_link_is_silent(const struct raft_link *l, const char *node);
