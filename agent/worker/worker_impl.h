/*
 * What the files of the worker share. Included by agent/worker/worker*.c alone.
 */
#pragma once

#include <uthash.h>

#include "agent/worker/vault.h"
#include "agent/worker/worker.h"
#include "base/id.h"

enum work_op { OP_NONE, OP_PREPARE, OP_START, OP_STOP, OP_REMOVE };

/*
 * How far a task has come that is started again without a manager: its container is removed, made
 * and started.
 */
enum work_restart { RESTART_NO, RESTART_REMOVE, RESTART_PREPARE, RESTART_START };

/* A task as it is kept on disk. */
struct work_record {
	struct task task;
	struct template template;
	LIST_OF(struct network) networks;
	bool gone;               /* the managers have deleted it: to be stopped and removed */
	uint64_t local_restarts; /* starts without a manager, since one was last in reach */
	struct table_rest *rest;
};
extern const struct table work_record_table;

struct work {
	struct worker *worker;
	char id[ID_CLUSTER_LEN + 1];
	struct work_record record; /* record.task.status is this node's own */
	enum work_op op;           /* the operation under way */
	bool stopping;             /* it was told to stop: its exit is a shutdown */
	bool awaits_health;        /* it runs, and is not ready yet */
	bool unhealthy;        /* found unhealthy, and stopped for that: its exit is a failure */
	bool paused;           /* its container is frozen */
	bool prepared;         /* its container exists */
	bool removed;          /* its container was removed */
	bool waits_for_secret; /* its start waits for a secret or config alone */
	bool stale;            /* it must be compared with its container before the next step */
	bool survived;         /* its container was running when the daemon started */
	enum work_restart restart;
	int exit_code; /* of the container that the restart replaces */
	char *exit_error;
	uint64_t due_ms; /* loop time of the next try; 0: none */
	UT_hash_handle hh;
};

struct worker {
	struct worker_config config;
	struct db *db;
	uv_timer_t timer;
	struct work *works;
	struct session_assign pending; /* frames with `more` */
	struct strs networks;          /* that the engine was told of */
	struct vault *vault;           /* secrets and configs of its tasks, in memory alone */
	bool connected, closing, leaving;
	bool assigned;    /* a manager has sent a complete set of assignments */
	uint64_t hold_ms; /* until then no task is started, unless a manager answers first */
	bool hold_logged;
	uint64_t reconcile_ms; /* loop time of the next periodic comparison */
	unsigned reconciles;
	void (*left)(void *arg);
	void *left_arg;
};

/* Disk (worker_store.c) */
int worker_store_open(struct worker *w, struct err *e);
/* A failure is logged. The task goes on, and after a restart the managers send it again. */
void work_save(struct work *work);
void work_forget(struct work *work);

/* Reconciliation (reconcile.c) */

/* Compares a stale task with its container, corrects its status, and calls work_step(). */
void work_reconcile(struct work *work);
/* Compares all tasks after the daemon's start. */
void worker_resume(struct worker *w);
/* Returns whether the task has to wait for a manager before it starts, and schedules it then. */
bool work_is_held(struct work *work);
/* Adds a task that is to be removed for each task container without a record. */
void worker_orphans_add(struct worker *w);
/* Compares the next share of the tasks if it is due. */
void worker_reconcile_some(struct worker *w);

struct work *work_find(const struct worker *w, const char *task);
/* Adds a task with an empty record. `id` has ID_CLUSTER_LEN characters. */
struct work *work_add(struct worker *w, const char *id);
/* Stores and reports a new status, unless the task is already past that state. */
void work_status(struct work *work, enum task_state state, const char *message, const char *err);
/* Starts the next operation of the task, unless one is under way. */
void work_step(struct work *work);
void work_free(struct work *work);
/* Forgets the secrets that no living task uses. */
void worker_vault_prune(struct worker *w);
void worker_timer_arm(struct worker *w);
void work_exited(struct work *work, const struct runner_state *state);
/* The container runs, and `state` tells its health. */
void work_health(struct work *work, const struct runner_state *state);
/* Preparing it takes long; `text` says why. */
void work_doing(struct work *work, const char *text);

/* The state of a task whose container does not exist, or never ran. */
#define WORK_CONTAINER_GONE \
	((struct runner_state){.exit_code = -1, .error = "its container is gone"})
