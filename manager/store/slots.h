/*
 * An index of tasks by service and slot, for the controllers.
 *
 * It is maintained from store events and points to the store's own objects. It matches the store
 * once all events of a batch have been delivered.
 */
#pragma once

#include "base/hash.h"
#include "manager/store/store.h"

struct slot {
	union {
		const struct task *one; /* if n is 1 */
		const struct task **many;
	};
	/* Bit fields save memory, because several controllers each keep an entry for every slot. */
	uint64_t n : 21;
	uint64_t down : 1;    /* it should have a ready task and has none; only in SLOTS_REGULAR */
	uint64_t kept : 21;   /* tasks not marked REMOVE; the slot is occupied if nonzero */
	uint64_t wanted : 21; /* tasks that should be running */
};

/* For a global service, each node acts as a slot. */
struct slot_node {
	char *id;
	struct slot slot;
	UT_hash_handle hh;
};

struct slot_service {
	char *id;
	struct slot *v; /* indexed by slot number */
	size_t n;
	struct slot_node *nodes; /* for a global service */
	size_t tasks;            /* number of tasks, with the canaries that SLOTS_REGULAR hides */
	size_t used;             /* number of occupied slots */
	size_t doubled;          /* number of slots with more than one wanted task */
	size_t down;             /* number of slots that are down */
	size_t free_from, used_from; /* where the searches for the first such slot resume */
	UT_hash_handle hh;
};

/* Which tasks an index has in its slots. */
enum slots_view { SLOTS_ALL, SLOTS_REGULAR, SLOTS_CANARIES };

struct slots {
	enum slots_view view;
	struct slot_service *services;
	struct slot_service *recent; /* the last to get a task, and probably the next; or NULL */
};

/* Updates the index for one task event. */
void slots_event(struct slots *s, const struct task *old, const struct task *cur);
void slots_done(struct slots *s);

/* Returns the service's slots, or NULL if it has no tasks. */
struct slot_service *slots_find(const struct slots *s, const char *service);
/* These return a slot by number or node, or NULL if it has no tasks. */
const struct slot *slots_at(const struct slots *s, const char *service, uint64_t number);
const struct slot *slots_at_node(const struct slots *s, const char *service, const char *node);
/* Returns the task's slot. May return NULL if the task's events have not been delivered yet. */
const struct slot *slots_of(const struct slots *s, const struct task *t);

/* These return the lowest free slot from 1 on, and the lowest occupied one or `service->n`. */
size_t slots_first_free(struct slot_service *service);
size_t slots_first_used(struct slot_service *service);

/* Returns the slot's task `i`. Tasks are ordered oldest first. */
static inline const struct task *slot_task(const struct slot *slot, size_t i)
{
	return slot->n == 1 ? slot->one : slot->many[i];
}

/* Returns the newest wanted task other than a canary, or NULL. */
const struct task *slot_wanted(const struct slot *slot);
/* Returns the newest task that is neither a canary nor marked for removal, or NULL. */
const struct task *slot_newest(const struct slot *slot);
bool slot_has(const struct slot *slot, const struct task *t);
