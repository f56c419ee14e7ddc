/*
 * Internals of agent/worker. A struct work is the worker's state for one task.
 */
#pragma once

#include <uthash.h>

#include "agent/worker/vault.h"
#include "agent/worker/worker.h"
#include "base/id.h"
#include "base/multimap.h"

enum work_op { OP_NONE, OP_PREPARE, OP_START, OP_STOP, OP_REMOVE };

/* The next step of a local restart, which happens while no manager is reachable. */
enum work_restart { RESTART_NO, RESTART_REMOVE, RESTART_PREPARE, RESTART_START };

/* A task as it is stored on disk. */
struct work_record {
	struct task task;
	struct template template;
	LIST_OF(struct network) networks;
	bool gone;               /* the managers have deleted it, so stop and remove it */
	uint64_t local_restarts; /* local restarts since a manager was last reachable */
	struct table_rest *rest;
};
extern const struct table work_record_table;

struct work {
	struct worker *worker;
	char id[ID_CLUSTER_LEN + 1];
	struct work_record record; /* record.task.status is the local status */
	enum work_op op;           /* the operation in progress */
	bool stopping;             /* it was asked to stop, so its exit is a shutdown */
	bool awaits_health;        /* it is running but not ready */
	bool unhealthy;            /* it is stopped for being unhealthy, so its exit is a failure */
	bool paused;               /* its container is paused */
	bool prepared;             /* its container exists */
	bool removed;              /* its container was removed */
	bool waits_for_secret;     /* its start is waiting only for a secret or config */
	bool stale;                /* it must be compared with its container before the next step */
	bool survived;             /* its container was running when the daemon started */
	enum work_restart restart;
	int exit_code; /* exit code of the container that the restart replaces */
	char *exit_error;
	uint64_t due_ms; /* loop time of the next attempt, or 0 */
	struct multimap_links links;
	struct work *prev, *next; /* in the list of unsaved tasks, or NULL */
	UT_hash_handle hh;
};

struct worker {
	struct worker_config config;
	struct db *db;
	bool batching;        /* work_save() only adds to `unsaved` */
	struct work *unsaved; /* the tasks that changed in the current batch */
	bool checkpointing;
	uv_timer_t timer;
	struct work *works;
	struct multimap by_template, by_network, by_secret; /* see worker_index.c */
	struct session_assign pending;                      /* buffered messages with `more` set */
	struct strs networks; /* IDs of the networks passed to network_set() */
	struct vault *vault;  /* the tasks' secrets and configs */
	bool connected, closing, leaving;
	bool assigned;    /* a manager has sent a complete set of assignments */
	uint64_t hold_ms; /* no task starts until then, unless a manager responds first */
	bool hold_logged;
	uint64_t reconcile_ms; /* loop time of the next periodic comparison */
	unsigned reconciles;
	void (*left)(void *arg);
	void *left_arg;
};

/* ---- worker_store.c ---- */

/* Loads and indexes the stored tasks. */
int worker_store_open(struct worker *w, struct err *e);
/* Stores the tasks in `unsaved`, which must not be empty. */
void worker_store_write(struct worker *w);
void work_forget(struct work *work);

/* ---- worker_batch.c ---- */

/*
 * Indexes and stores the task's record. Call it after every change. A failure is only logged: the
 * task continues, and the managers resend it after a restart.
 */
void work_save(struct work *work);
/*
 * Between these calls, work_save() only notes the task. The second one stores the last state of
 * each in one transaction, and must come before control returns to the event loop.
 */
void worker_batch_begin(struct worker *w);
void worker_batch_end(struct worker *w);
/* Takes the task out of the current batch. */
void work_unbatch(struct work *work);

/* ---- worker_index.c ---- */

/* Replaces the task's entries in the indexes with those that its record calls for. */
void work_index(struct work *work);
/* Returns the key of a service's template in an index. The caller frees it. */
char *worker_template_key(const char *service, uint64_t version);

/* ---- reconcile.c ---- */

/* Compares a stale task with its container, corrects its status, and calls work_step(). */
void work_reconcile(struct work *work);
/* Compares all tasks after the daemon's start. */
void worker_resume(struct worker *w);
/* Returns whether the task must wait for a manager before it starts, and if so sets its timer. */
bool work_is_held(struct work *work);
/* Adds a task marked for removal for each task container that has no record. */
void worker_orphans_add(struct worker *w);
/* Compares the next batch of tasks, if it is due. */
void worker_reconcile_some(struct worker *w);

/* ---- worker.c and work.c ---- */

struct work *work_find(const struct worker *w, const char *task);
/* Adds a task with an empty record. `id` has ID_CLUSTER_LEN characters. */
struct work *work_add(struct worker *w, const char *id);
/* Returns whether the task should run: it is neither marked for removal nor to be shut down. */
bool work_is_wanted(const struct work *work);
/* Stores and reports a new status, unless the task is already past that state. */
void work_status(struct work *work, enum task_state state, const char *message, const char *err);
/* Starts the task's next operation, unless one is in progress. It may free `work`. */
void work_step(struct work *work);
void work_free(struct work *work);
/* Wipes the secrets that no active task uses. */
void worker_vault_prune(struct worker *w);
/* Sets the timer to the earliest time at which any task is due. */
void worker_timer_arm(struct worker *w);
/* Makes work_step() run for the task at the loop time `due_ms`. */
void work_schedule(struct work *work, uint64_t due_ms);
/* Frees a closing worker, unless a task or a checkpoint is still in progress. */
void worker_free_if_idle(struct worker *w);
void work_exited(struct work *work, const struct runner_state *state);
/* Handles the health and pause state of a running container. */
void work_health(struct work *work, const struct runner_state *state);
/* Reports `text` as the progress of a slow preparation. */
void work_doing(struct work *work, const char *text);

/* The state of a task whose container does not exist, or never ran. */
#define WORK_CONTAINER_GONE \
	((struct runner_state){.exit_code = -1, .error = "its container is gone"})
