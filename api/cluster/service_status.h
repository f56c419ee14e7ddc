/*
 * Counting the tasks of services for GET /services?status=true.
 *
 * The store counts each service's wanted and running tasks, so a large service needs only a
 * correction for the tasks on nodes that are down. The tasks of jobs, of small services and of
 * those that run several versions are visited instead. All visits happen in steps, so that the
 * event loop is never blocked.
 */
#pragma once

#include "manager/manager.h"

struct service_status {
	uint64_t running;
	uint64_t desired;
	uint64_t completed;
	uint64_t outdated;           /* running tasks of another version than the service's */
	struct strs outdated_images; /* their images, at most LIMIT_VERSIONS */
};
extern const struct table service_status_table;

/* The state for one list. It starts zeroed, and the store must not change while it is in use. */
struct status_counter {
	const struct service *service; /* the one being counted, or NULL */
	bool visiting;                 /* its tasks are being visited */
	struct service_status found;
	struct store_walk tasks;
	const struct template *compared; /* the last one that was compared with the service */
	bool differs;
	bool *completed; /* for a replicated job: the slots that were counted as completed */

	enum { DOWN_UNREAD, DOWN_NEXT_NODE, DOWN_IN_NODE, DOWN_READ } down;
	struct store_search down_nodes;
	struct down_tasks *down_tasks; /* the running tasks on those nodes, by service */
};

/* Takes one step. Returns true once `c->found` holds the status of `s`; then go on to another. */
bool status_counter_step(struct status_counter *c, const struct store *store,
			 const struct service *s);
void status_counter_done(struct status_counter *c);
