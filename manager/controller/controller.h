/*
 * The shape of the manager's cores: orchestrators, restart supervisor, allocator, scheduler,
 * reaper, constraint enforcer. A core is a step function: given the store and the time it yields
 * changes; it has no other effect, and no clock, randomness or I/O of its own. What it keeps
 * between steps is only derived from the store (what is dirty, sums a node), told by events and
 * rebuilt by controller_reset() when leadership starts. The leader runs all cores in turn between
 * two proposals; a step sees the store with all earlier steps applied.
 */
#pragma once

#include "base/id.h"
#include "manager/store/changes.h"
#include "manager/store/store.h"

#define CONTROLLER_IDLE INT64_MAX

struct measures;

/* What a step is given besides the store. */
struct controller_step {
	const struct store *store;
	int64_t now_ns; /* wall clock of the leader; never goes back between steps */
	/* A fresh object id; the proposer's randomness. */
	void (*new_id)(void *arg, char ret[ID_CLUSTER_LEN + 1]);
	void *new_id_arg;
	const struct measures *measures; /* of tasks, by their agents; NULL: there are none */
	/* Takes a line about each decision, see decision_log(); NULL: nobody listens. */
	void (*say)(const char *line);
	struct changes *out; /* stop adding when changes_fit() says so; the rest comes next step */
	bool behind;         /* the core's own: its events lag behind the store it was given */
};

struct controller;
/* Kinds of objects that a core derives from, at most. */
#define CONTROLLER_DERIVES_MAX 5

/* What one core is. Whatever may be NULL or empty is left out of its initialiser. */
struct controller_class {
	const char *name;
	size_t size; /* of its struct, which begins with the struct core */
	/* What it begins with besides zeros, or NULL; and its end, which frees what it keeps. */
	void (*init)(struct controller *c);
	void (*done)(struct controller *c);
	/* The kinds whose objects it is told of as if they were new, in this order. */
	enum object_kind derives[CONTROLLER_DERIVES_MAX];
	/* After that: what it derives of its own sums. Short, as it is one piece; or NULL. */
	void (*derived)(struct controller *c, const struct store *s);
	/*
	 * One applied change: `old` NULL for a create, `cur` for a delete. Cheap. NULL: objects of
	 * the kind mean nothing to it.
	 */
	void (*cluster)(struct controller *c, const struct store *s, const struct cluster *old,
			const struct cluster *cur);
	void (*node)(struct controller *c, const struct store *s, const struct node *old,
		     const struct node *cur);
	void (*service)(struct controller *c, const struct store *s, const struct service *old,
			const struct service *cur);
	void (*template)(struct controller *c, const struct store *s, const struct template *old,
			 const struct template *cur);
	void (*task)(struct controller *c, const struct store *s, const struct task *old,
		     const struct task *cur);
	void (*network)(struct controller *c, const struct store *s, const struct network *old,
			const struct network *cur);
	void (*lease)(struct controller *c, const struct store *s, const struct lease *old,
		      const struct lease *cur);
	void (*removed_node)(struct controller *c, const struct store *s,
			     const struct removed_node *old, const struct removed_node *cur);
	/*
	 * Adds its changes to step->out. Returns the wall time (ns) at which it wants to step again
	 * though nothing changed, or CONTROLLER_IDLE. Must be cheap when nothing is dirty: O(1).
	 */
	int64_t (*step)(struct controller *c, struct controller_step *step);
};
struct controller {
	const struct controller_class *class;
};

struct controller *controller_new(const struct controller_class *class);
void controller_free(struct controller *c);
/*
 * Forgets all and derives it again: leadership starts, or the store was swapped. In pieces, as the
 * loop is not to be held while a hundred thousand tasks are looked at: `at` begins as zeros, and
 * the store stays as it is until false says that all the cores have all.
 */
#define CONTROLLER_DERIVE_OBJECTS 1000 /* a piece */
struct controller_derive {
	size_t controller, kind;
	bool walking;
	struct store_walk walk;
};
bool controller_derive(struct controller *const *controllers, size_t n, const struct store *s,
		       struct controller_derive *at);
/* One core, at once. */
void controller_reset(struct controller *c, const struct store *s);
/* One applied change, of whatever kind. */
void controller_event(struct controller *c, const struct store *s, const struct object *old,
		      const struct object *cur);

struct controller *
controller_replicated_new(void); /* slots of replicated services, scaling, replacement */
struct controller *
controller_update_new(void); /* changed templates: rolling updates and rollbacks */
struct controller *controller_rebalance_new(void); /* running tasks to where there are fewer */
struct controller *
controller_global_new(void); /* a task on each node that fits: global services, jobs */
struct controller *controller_job_new(void);       /* completions of replicated jobs */
struct controller *controller_cron_new(void);      /* iterations of scheduled jobs */
struct controller *controller_depends_new(void);   /* whether what a service waits for has come */
struct controller *controller_autoscale_new(void); /* replicas by what tasks use */
struct controller *controller_restart_new(void); /* failed tasks: policy, delay, attempts, window */
struct controller *
controller_reaper_new(void); /* old finished tasks, unused templates, removed services */
struct controller *
controller_removed_new(void); /* how long removed nodes are remembered, and where */
struct controller *
controller_enforcer_new(void);                /* constraints and reservations that no longer hold */
struct controller *controller_keys_new(void); /* of encrypted overlays */
struct controller *controller_allocator_new(void); /* addresses, VXLAN ids, VIPs; NEW to PENDING */
struct controller *controller_sticky_new(void);    /* the node of each slot, for sticky placement */
struct controller *controller_scheduler_new(void); /* PENDING to ASSIGNED; feeds scheduler/ */

/* All of them, in the order in which a leader lets them step. */
enum controller_index {
	CONTROLLER_STICKY, /* first: it reads tasks that the others may replace and remove */
	CONTROLLER_REPLICATED,
	CONTROLLER_GLOBAL,
	CONTROLLER_JOB,
	CONTROLLER_CRON,
	CONTROLLER_UPDATE,
	CONTROLLER_REBALANCE,
	CONTROLLER_RESTART,
	CONTROLLER_ENFORCER,
	CONTROLLER_REAPER,
	CONTROLLER_REMOVED,
	CONTROLLER_KEYS,
	CONTROLLER_DEPENDS,
	CONTROLLER_ALLOCATOR,
	CONTROLLER_SCHEDULER,
	CONTROLLER_AUTOSCALE,
	CONTROLLER_COUNT
};
extern struct controller *(*const controller_makers[CONTROLLER_COUNT])(void);
