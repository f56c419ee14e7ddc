/*
 * What the files of the updater share. Included by controller_update*.c alone.
 *
 * A *place* is where a service wants one task: a slot of a replicated service, known by its number,
 * or a node of a global one, known by its id. What a place is in the midst of is told by its tasks
 * and the marks on them, never by what the updater remembers.
 */
#pragma once

#include "manager/controller/controller_impl.h"
#include "manager/rules/service_spec.h"

enum position_state {
	POSITION_SETTLED, /* nothing is to be done here */
	POSITION_STALE,   /* it has an older template and waits for its turn */
	POSITION_RETRIED, /* the same, after a new task failed beside the old one; not before
			   * `until`
			   */
	POSITION_COMING,  /* its new task is on its way; it has failed by `until` */
	POSITION_RESTING, /* it came up or failed: the next one waits until `until` (the delay) */
	POSITION_WATCHED, /* it is up, and a failure before `until` counts (the monitor) */
	POSITION_UP,      /* its new task has come up: to be noted */
	POSITION_FAILED,  /* it has failed: to be counted */
	POSITION_DOUBLED, /* tasks are wanted beside the ones that should be */
};

struct position {
	enum position_state state;
	int64_t until;           /* INT64_MAX: not by time */
	const struct task *task; /* COMING, UP, FAILED: the new one */
	bool runs;               /* STALE: something runs there */
	bool leaves;             /* STALE, RETRIED: that is on a drained node */
	bool again;              /* FAILED: this place has failed in this run before */
};

/* Which of an older service's templates fit the one it has, as far as they were compared. */
struct fits {
	uint64_t version; /* the service's */
	struct {
		uint64_t version;
		enum template_fit fit;
	} v[4];
	size_t n;
};

/* A look at a place: what it goes by. */
struct position_look {
	const struct store *store;
	const struct service *svc;
	const struct update_rules *rules;
	int64_t deadline; /* ns; 0: none */
	int64_t now_ns;
	struct fits *fits;
};
void position_look(const struct position_look *l, const struct slot *slot, struct position *ret);
/* Of a place that is UP: notes it on the new task, and shuts the old one down. */
void position_settle(const struct position_look *l, const struct slot *slot, const struct task *up,
		     struct controller_step *step);
/* Shuts down what is wanted too many in a place that is DOUBLED. */
void position_thin(const struct position_look *l, const struct slot *slot,
		   struct controller_step *step);
/* Makes the new task of a STALE place, and shuts the old one down where the order says so. */
void position_replace(const struct position_look *l, const struct slot *slot,
		      struct controller_step *step);

/* The place of a service by its key; NULL when it has no task. */
const struct slot *place_find(const struct slots *slots, const struct service *svc,
			      const char *key);
/* The key of the place that a task belongs to; false when it belongs to none. */
bool position_key(const struct task *t, char ret[IDSET_ID_MAX]);

/* A place that this run has begun and that is not settled yet. */
struct open_position {
	enum position_state state;
	bool waits; /* its task cannot go on, and says why */
	UT_hash_handle hh;
	char key[];
};

/* In this order. What is to leave a drained node does not wait for the delay after others. */
enum queue { QUEUE_LEAVING, QUEUE_IDLE, QUEUE_RUNNING, QUEUE_RETRY, QUEUES };

/* One service under an update. What of it is worked out here is thrown away with each run. */
struct update {
	char *id;
	uint64_t run, spec_version;
	bool searched; /* all places were looked at */
	size_t pos;    /* the next slot to look at */
	char *node;    /* or the last node that was looked at */
	struct idset queue[QUEUES];
	struct idset touched; /* places to be looked at again */
	struct wakes wakes;   /* of places */
	struct open_position *open;
	size_t coming;  /* of them COMING */
	size_t busy;    /* of them COMING or RESTING: what parallelism counts */
	size_t waiting; /* of them whose task cannot go on */
	struct fits fits;
	UT_hash_handle hh;
};

struct controller_update {
	struct controller controller;
	struct slots slots;
	struct idset dirty; /* services */
	struct wakes wakes; /* of services */
	struct update *updates;
};

/* One step of one service. */
struct update_step {
	struct controller_update *c;
	struct update *u;
	struct controller_step *step;
	size_t start;
	size_t *looks;
	const struct service *svc;
	struct service *edit; /* what becomes of it, NULL: nothing yet */
	struct update_rules rules;
	struct position_look look;
	char failed[ID_CLUSTER_LEN + 1]; /* the task whose failure was counted last */
};

/* The parts of a step. False when it has to go on in the next step. */
bool update_search(struct update_step *s);
bool update_touched(struct update_step *s);
/* Begins the run, ends it, replaces what is next, tells what it waits for. */
void update_go_on(struct update_step *s);
void update_clear(struct update *u);

/* What follows from a failure that was counted. */
void update_judge(struct update_step *s);
void update_explain(struct update_step *s);
