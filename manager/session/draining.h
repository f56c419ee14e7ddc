/*
 * Takes tasks out of the load balancers before they stop, so that no request is lost.
 *
 * A task behind a frontend is told to stop only after every node has confirmed network tables that
 * no longer route to it. The manager that has the session of the task's node holds back the order
 * to stop. None of this is stored. README.md describes the protocol. The dispatcher is the only
 * caller.
 */
#pragma once

#include "manager/member/member.h"

struct draining;

struct draining_config {
	struct manager *manager;
	void *arg;
	/* Must call draining_confirm() for each node with a session here. */
	void (*collect)(void *arg);
	/* The task is no longer held, and its agent must be sent its real state. */
	void (*released)(void *arg, const struct task *t);
	/* No node routes to this node's tasks any more. They should keep running for `drain_ms`. */
	void (*withdrawn)(void *arg, const char *node, uint32_t drain_ms);
};

struct draining *draining_new(const struct draining_config *config);
void draining_free(struct draining *g);

/* Returns whether the order to stop the task must be held back. The first call starts the wait. */
bool draining_holds(struct draining *g, const struct task *t);
/* If the node has withdrawn, starts one wait for all of its tasks. `n` may be NULL. */
void draining_withdraw(struct draining *g, const struct node *n);

/* Records that the node's kernel reflects the store up to `version`. Call only from `collect`. */
void draining_confirm(struct draining *g, const char *node, uint64_t version);
/* Call when a node's confirmed version may have changed. Cheap if nothing is waiting. */
void draining_progress(struct draining *g);
/* Call when a node opens a session here. */
void draining_session_open(struct draining *g);
/* Call when the leader changes. */
void draining_leader_changed(struct draining *g);
/* Handles a FORWARD_DRAINING note from another manager. */
void draining_noted(struct draining *g, bool from_leader, const struct frame_view *f);
