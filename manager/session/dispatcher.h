/*
 * The managers' side of agents' sessions (model/wire/session.h). Every manager serves from its own
 * replica: assignments and network tables go out as the store changes, statuses and liveness go to
 * the leader. On the leader it also judges which nodes are down. Called by the manager.
 */
#pragma once

#include "base/stream/stream.h"
#include "manager/member/member.h"

struct dispatcher;

struct dispatcher *dispatcher_new(struct manager *m);
/* Closes the sessions; nothing comes back after it. */
void dispatcher_free(struct dispatcher *d);

/* Takes an accepted STREAM_SESSION of a node that is in the store. Calls stream_start(). */
void dispatcher_accept(struct dispatcher *d, struct stream *s, const struct stream_peer *peer);

/* Whether a node's agent is in session here. */
bool dispatcher_has(struct dispatcher *d, const char *node);
/* Tells a node what it is asked for, if its agent is in session here (model/wire/data.h). */
void dispatcher_data(struct dispatcher *d, const char *node, const struct data_request *r);
/* Sends a frame that may be lost to a node that is in session here; NULL: to all of them. */
void dispatcher_send(struct dispatcher *d, const char *node, struct frame *f);

/* A FORWARD_DRAINING or FORWARD_TRACING note of another manager. */
void dispatcher_noted(struct dispatcher *d, bool from_leader, const struct frame_view *f);
/* The raft group has changed: managers are told as which of its members they count. */
void dispatcher_members(struct dispatcher *d);
/* This manager leads from now on, or no more. */
void dispatcher_leading(struct dispatcher *d, bool leading);
/* Another manager leads; NULL: none is known to, or this one does. */
void dispatcher_leader(struct dispatcher *d, const char *other);
/* Another manager says who is alive, and whose host is silent (CONTROL_NODES_ALIVE). On the leader.
 */
void dispatcher_alive(struct dispatcher *d, const struct control_request *r);
