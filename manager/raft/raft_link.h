/*
 * Raft's messages over cluster streams: one stream to each other manager, kept by a dialer, and one
 * more for each snapshot, so that heartbeats never queue behind it; that one stays open until the
 * snapshot has arrived. What cannot be sent is dropped: raft sends again. Knows addresses only by
 * asking. Called by the manager.
 */
#pragma once

#include "base/stream/stream.h"
#include "manager/raft/raft_node.h"
#include "manager/raft/rollback_detect.h"

struct raft_link;

struct raft_link_config {
	struct stream_hub *hub;
	void *arg;
	/* Where a manager listens ("IP:PORT"); -ENOENT while that is not known. */
	int (*address)(void *arg, const char *node, char ret[STREAM_ADDRESS_MAX]);
	/* A message from `node`; an error closes the stream. */
	int (*receive)(void *arg, const char *node, const void *p, size_t n, struct err *e);
	/* `node` does not take a stream of this manager, or has closed it, as it may not have it.
	 */
	void (*refused)(void *arg, const char *node);
	/* A stream to or from `node` is open. May be NULL. */
	void (*reached)(void *arg, const char *node);
	/* What this manager says of itself to `node`; false: nothing. May be NULL. */
	bool (*rollback_mark)(void *arg, const char *node, struct rollback_mark *ret);
	/* What another says; -ESTALE: nothing of it may be heard. May be NULL. */
	int (*stands)(void *arg, const char *node, const struct rollback_mark *other,
		      struct err *e);
	/* Another manager says that of this one. May be NULL. */
	void (*outdated)(void *arg, const struct err *why);
};

struct raft_link *raft_link_new(const struct raft_link_config *config);
/* Closes all streams; `done` comes once nothing uses the link, which is freed then. */
void raft_link_close(struct raft_link *l, void (*done)(void *arg), void *arg);

struct raft_transport raft_link_transport(struct raft_link *l);
/* Takes an accepted stream of STREAM_RAFT or STREAM_SNAPSHOT. Calls stream_start(). */
void raft_link_accept(struct raft_link *l, struct stream *s, const struct stream_peer *peer);
/* Another manager: a stream to it is kept, so that an election need not wait for one. */
void raft_link_reach(struct raft_link *l, const char *node);
/* The node is no manager any more, or has moved: what leads to it is closed. */
void raft_link_forget(struct raft_link *l, const char *node);
/* What leads to nodes that are no managers, or to where one was before, is closed. */
void raft_link_review(struct raft_link *l, bool (*is_manager)(void *arg, const char *node));
/*
 * The managers to which there is no stream, and why: the one after `node` (NULL: the first), or
 * NULL. Valid until the loop's next turn.
 */
const char *raft_link_lost(const struct raft_link *l, const char *node, const struct err **ret);
/* Says anew to all others where this manager stands. */
void raft_link_notify(struct raft_link *l);
/* Whether a stream to or from this node is open now. */
bool raft_link_is_up(const struct raft_link *l, const char *node);
