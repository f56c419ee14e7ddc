/*
 * No request lost: a task that a front leads to is told to stop only when every node has confirmed
 * tables without it. The manager that has the session of the task's node holds the order back.
 * Nothing of this is stored; README.md has the whole way. Called by the dispatcher.
 */
#pragma once

#include "manager/member/member.h"

struct draining;

struct draining_config {
	struct manager *manager;
	void *arg;
	/* Calls draining_confirm() for each node that is in session here. */
	void (*collect)(void *arg);
	/* The task is held no longer: its agent is to be told. */
	void (*released)(void *arg, const struct task *t);
	/* No node leads to this one's tasks any more; they should run on for so long. */
	void (*withdrawn)(void *arg, const char *node, uint32_t drain_ms);
};

struct draining *draining_new(const struct draining_config *config);
void draining_free(struct draining *g);

/* Whether its agent must not hear yet that the task is to stop. The first call begins the wait. */
bool draining_holds(struct draining *g, const struct task *t);
/* If the node (may be NULL) has withdrawn, the same wait begins for all of its tasks at once. */
void draining_withdraw(struct draining *g, const struct node *n);

/* Within `collect`: this node's kernel has all that follows from the store up to `version`. */
void draining_confirm(struct draining *g, const char *node, uint64_t version);
/* What `collect` would say may have changed. Costs nothing while nobody waits for it. */
void draining_progress(struct draining *g);
/* A node has opened a session here. */
void draining_session_open(struct draining *g);
/* Another manager leads, or this one. */
void draining_leader_changed(struct draining *g);
/* A FORWARD_DRAINING note of another manager. */
void draining_noted(struct draining *g, bool from_leader, const struct frame_view *f);
