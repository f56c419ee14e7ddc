/*
 * Reconciles the Raft configuration with the managers in the store.
 *
 * The leader makes one change at a time. A new manager is added as a spare and promoted to voter
 * once it has caught up. A node that is no longer a manager, or no longer exists, is removed from
 * the configuration.
 */
#pragma once

#include "manager/replica/replica.h"

struct membership;

/* `status` is 0 if the manager is no longer a voter, or else -EBUSY, -EHOSTUNREACH or -EAGAIN. */
typedef void (*membership_done)(void *arg, int status, const struct err *e);

struct membership *membership_new(const struct world *world, struct replica *r);
/*
 * Restricts additions and promotions to managers for which `reached` returns true. Otherwise a
 * manager that joined but never started would time out repeatedly and delay every other change.
 * Call membership_wake() when a manager becomes reachable.
 */
void membership_reach(struct membership *m, bool (*reached)(void *arg, const char *node),
		      void *arg);
/* Adds no member while `check` returns an error. The addition is retried until it returns 0. */
void membership_guard(struct membership *m, int (*check)(void *arg, struct err *e), void *arg);
/* Starts no more changes. One in progress may still complete until the replica is closed. */
void membership_stop(struct membership *m);
void membership_free(struct membership *m);
/*
 * Demotes a manager to a spare before its role changes in the store. A node deletes its log as soon
 * as it learns that it is not a manager, and a voter without a log could cost the cluster its
 * quorum.
 *
 * Waits for any promotion in progress, and does not promote the node again until
 * membership_unvote_end(). Returns -EBUSY, without calling `done`, if another such request is
 * active. Otherwise `done` is always called, after this function has returned.
 */
int membership_unvote(struct membership *m, const char *node, membership_done done, void *arg,
		      struct err *e);
/* Ends the request, once the role change has been committed or has failed. */
void membership_unvote_end(struct membership *m);
/* Schedules a reconciliation after a change of leadership, nodes or configuration. Cheap. */
void membership_wake(struct membership *m);
