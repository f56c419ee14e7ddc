/*
 * This node's life in a swarm: init, join, leave, and what runs while it is in one: the hub of its
 * streams, on a manager the manager, and the worker with its session. The only place that knows
 * both manager and agent. Made by main/shoald.c; the API calls it by struct api_swarm.
 */
#pragma once

#include <uv.h>

#include "agent/engine/engine.h"
#include "agent/worker/task_container.h"
#include "api/cluster/swarm.h"
#include "api/host/ping.h"

struct swarm;

struct swarm_config {
	uv_loop_t *loop;
	struct engine *engine;
	const char *data_root;
	const struct strs *labels;          /* of the engine */
	const struct generics *generic;     /* what tasks can reserve of this node */
	const struct task_permit *permit;   /* what they may have of it */
	bool shares_images;                 /* with other nodes */
	unsigned election_ms, heartbeat_ms; /* of raft; 0: the defaults */
	/* The manager has come or gone: what reads its store (events) attaches or lets go. */
	void (*manager_changed)(void *arg, struct manager *m);
	void *arg;
};

/*
 * Resumes the stored membership, if there is one. Whatever prevents that, such as a damaged file,
 * is reported in the log and in `info`, and the rest of the daemon keeps working.
 */
struct swarm *swarm_open(const struct swarm_config *config);
/*
 * Before its tasks end with the host: they leave all nodes' balancers, until the next daemon runs.
 * `done` comes within a bound, perhaps at once, but not after swarm_close(), which has to follow.
 */
void swarm_withdraw(struct swarm *s, void (*done)(void *arg), void *arg);
/* Hands leadership on, closes everything; tasks live on. */
void swarm_close(struct swarm *s, void (*done)(void *arg), void *arg);

/* For the routes; lives as long as the swarm. */
struct api_swarm *swarm_api(struct swarm *s);
/* For /_ping's header. */
const char *swarm_ping(struct swarm *s);
