/*
 * The problems of a service.
 *
 * A survey counts the service's tasks and keeps one example of each way in which a task fails to
 * serve. The rules then report at most one problem each of its tasks, its deployment, its
 * schedule, its autoscaling and its quota.
 * Failures of a replaced template are ignored, so a fix clears the problem at once.
 */
#pragma once

#include "manager/problems/report.h"

struct service_survey {
	/* The caller sets these, and zeroes the rest. The store must not change. */
	const struct store *store;
	const struct service *service;
	int64_t now_ns;
	bool nodes_lost; /* a node that is down may have tasks that count as running */

	bool visiting;
	struct store_walk walk;
	uint64_t running, ready;
	uint64_t stable;     /* ready, and not just restarted */
	uint64_t waiting;    /* live, but not running */
	uint64_t additional; /* those of `waiting` that start beside a running task */
	uint64_t completed, recent_failures;
	uint64_t abandoned; /* nodes on which a global service has failed for good */
	bool restarting;    /* a waiting task replaces one that has finished */
	int64_t changed_ns; /* of the latest change to a live task */
	const struct task *blocked, *lost, *slow, *unready;
	const struct task *failed, *finished; /* the latest of each */
	const struct task *stopped;           /* the latest that had to leave its node */
	const struct quota *quota;            /* of its stack, or NULL */
	const char *shortfall;                /* see quota_task_shortfall() */
};

/*
 * Visits tasks until `*visits` reaches LIMIT_PROBLEM_VISITS. Returns true once it has finished and
 * reported the problems.
 */
bool service_survey_step(struct service_survey *v, unsigned *visits,
			 const struct problem_sink *sink);
/* Adds the service's problems to `ret` in one call. Free `ret` with table_done(). */
void service_problems(const struct store *s, const struct service *svc, int64_t now_ns,
		      struct problem_list *ret);
