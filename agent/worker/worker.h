/*
 * Carries out what the managers assign to this node, with one state machine a task from ACCEPTED to
 * its end, and reconciles the tasks with the containers that exist. Assignments are kept on disk,
 * so without a reachable manager the tasks go on and follow their restart policies. It knows
 * neither sessions nor how containers are created. Called by main, on the loop thread.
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
	const char *db_path; /* of its own database; used only during worker_open() */
	void *arg;
	/* A task's status has changed; `status` lives during the call. */
	void (*report)(void *arg, const char *task, const struct task_status *status);
	/*
	 * Told of a network before the first of its tasks is prepared, and when no task is in it
	 * any more.
	 */
	void (*network_set)(void *arg, const struct network *n);
	void (*network_gone)(void *arg, const char *network);
};

/*
 * Opens its database and resumes the tasks in it. A task whose container is not running is started
 * only once a manager has sent its assignments, or after LIMIT_BOOT_WAIT_MS without one.
 */
int worker_open(struct worker **ret, const struct worker_config *config, struct err *e);
/* Containers run on. No callback comes after it. */
void worker_close(struct worker *w);

/* What the managers have decided. Frames with `more` are collected until the last one has come. */
void worker_assign(struct worker *w, const struct session_assign *a);
/*
 * A secret or config for this node's tasks. It is kept in memory while a task uses it, never on
 * disk.
 */
void worker_secret(struct worker *w, const struct session_secret *s);
/* Whether a session is open. Without one, the worker carries out the restart policies. */
void worker_connected(struct worker *w, bool connected);
/* Reports the present status of every task, for a new session. */
void worker_report_all(struct worker *w);
/* Stops and removes all tasks, because the managers do not count them as this host's any more. */
void worker_drop_tasks(struct worker *w);
/* This node has left the swarm: all its tasks are stopped and removed, then `done` is called. */
void worker_leave(struct worker *w, void (*done)(void *arg), void *arg);

size_t worker_task_count(const struct worker *w);
/* The status of a task, or NULL if it is not here. */
const struct task_status *worker_status(const struct worker *w, const char *task);
