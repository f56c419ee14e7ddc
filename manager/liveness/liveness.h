/*
 * The failure detector for nodes.
 *
 * Followers report which agents send them heartbeats, and the leader decides:
 * - A node is down after three missed heartbeats, or six after a change of leader.
 * - A node is down much sooner if its host stops responding altogether. If most hosts do so at
 *   once, the fault is assumed to be the manager's, and only heartbeats count.
 * - The tasks of a node that has been down for a day are orphaned.
 * - The previous leader is UNKNOWN until it is heard from, so it gets no new tasks.
 * - Other nodes are absent until a new leader hears from them, and new tasks avoid them.
 * - Time during which a manager was stalled or overloaded does not count against a node.
 * - If many nodes are lost at once, they get more time, and their tasks are replaced at a limited
 *   rate.
 */
#pragma once

#include "manager/member/member.h"

struct liveness;

/* After this much silence a host is suspect, and counts towards "most hosts are silent". */
#define LIVENESS_SUSPECT_MS 1800

struct liveness *liveness_new(struct manager *m);
void liveness_free(struct liveness *l);
/* Returns the swarm's heartbeat period. */
uint64_t liveness_beat_ms(struct liveness *l);
/*
 * Returns how long it takes at most until the node is marked down if its host stops responding.
 * `up` counts the nodes that are not down, and `election_ms` is Raft's election timeout.
 */
uint64_t liveness_detection_ms(const struct store *s, const struct node *n, uint64_t up,
			       unsigned election_ms);
void liveness_leading(struct liveness *l, bool leading);
/* Call when the heartbeat period changes. Restarts all timeouts, since agents must learn of it. */
void liveness_period_changed(struct liveness *l);
/* Call when the leader changes. `other` is NULL if it is unknown or is this manager. */
void liveness_leader(struct liveness *l, const char *other);
/* Includes a node with a session here in an early report, for the benefit of a new leader. */
void liveness_report_again(struct liveness *l, const char *node);
/* Returns whether this leader has not heard from the node since its election. */
bool liveness_is_absent(struct liveness *l, const char *node);
/* Records a heartbeat from an agent with a session here. */
void liveness_beat(struct liveness *l, const char *node);
/* Records that a node's session here has ended. */
void liveness_disconnected(struct liveness *l, const char *node);
/* Records that a node is leaving deliberately, so that its last heartbeat is not reported. */
void liveness_left(struct liveness *l, const char *node);
/*
 * Records that a node's host has not responded to this manager for `ms`. It is ignored if a third
 * manager, other than the node itself, was the last to hear from the node.
 */
void liveness_silent(struct liveness *l, const char *node, uint64_t ms);
/* Records that this manager is overloaded right now (overload.h). */
void liveness_overloaded(struct liveness *l);
/* Records on the leader that, `ago_ms` ago, a running follower could not pass heartbeats on. */
void liveness_follower_behind(struct liveness *l, uint64_t ago_ms);
/* Handles a follower's report (CONTROL_NODES_ALIVE) on the leader. */
void liveness_report(struct liveness *l, const struct control_request *r);
