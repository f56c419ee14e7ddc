/*
 * The worker runs the tasks that the managers assign to this node.
 *
 * Each task has a state machine, from ACCEPTED to a final state, and is reconciled with the
 * containers that exist. Assignments are stored on disk, so tasks keep running and follow their
 * restart policies while no manager is reachable. The worker knows nothing about sessions or how
 * containers are created. The node layer calls it on the event loop.
 */
#pragma once

#include <uv.h>

#include "agent/worker/runner.h"
#include "base/db/db.h"
#include "model/wire/session.h"

struct worker;

struct worker_config {
	uv_loop_t *loop;
	struct runner runner;
	const char *db_path; /* path of its database; used only during worker_open() */
	void *arg;
	/* Returns the ID of the generation that the node follows. Either may be NULL. */
	const char *(*generation)(void *arg);
	/* Reports a task's new status. `status` is valid during the callback. */
	void (*report)(void *arg, const char *task, const struct task_status *status);
	/* Called before a network's first task is prepared, and once no task uses it. */
	void (*network_set)(void *arg, const struct network *n);
	void (*network_gone)(void *arg, const char *network);
};

/*
 * Opens its database and resumes the tasks in it. A task whose container is not running is started
 * only once a manager has sent its assignments, or after LIMIT_BOOT_WAIT_MS without one.
 */
int worker_open(struct worker **ret, const struct worker_config *config, struct err *e);
/* Closes the worker. Containers keep running, and no more callbacks are made. */
void worker_close(struct worker *w);

/* Applies assignments. Messages with `more` set are buffered until the last one arrives. */
void worker_assign(struct worker *w, const struct session_assign *a);
/* Stores a secret or config in memory, for as long as a task uses it. */
void worker_secret(struct worker *w, const struct session_secret *s);
/* Sets whether a session is open. Without one, the worker applies restart policies itself. */
void worker_connected(struct worker *w, bool connected);
/* Reports the current status of every task, for a new session. */
void worker_report_all(struct worker *w);
/* Stops all tasks, because the managers refuse this host. Their containers are not removed. */
void worker_drop_tasks(struct worker *w);
/*
 * Prepares for the host's shutdown, and adds the DEPENDS_LABEL of each task's service to the map.
 * The next daemon reports the exits of wanted tasks, so that a host that returns without a manager
 * restarts them. After LIMIT_SHUTDOWN_QUIET_MS, this one reports those without a local volume.
 */
void worker_host_stopping(struct worker *w, struct strmap *ret_depends);
/* Stops and removes all tasks because the node is leaving the swarm, then calls `done`. */
void worker_leave(struct worker *w, void (*done)(void *arg), void *arg);

/* Returns the store version of the latest assignments in the current generation, or 0. */
uint64_t worker_assigned_version(const struct worker *w);
size_t worker_task_count(const struct worker *w);
/* Returns the task's borrowed status, or NULL if the task is unknown. */
const struct task_status *worker_status(const struct worker *w, const char *task);
