/*
 * Simulated agents for bench_agents.
 *
 * Each agent is a swarm member with its own certificate and session (agent/session/session.h). It
 * runs no containers and only reports the task states that a real worker would. All agents share
 * one event loop.
 */
#pragma once

#include <uv.h>

#include "agent/session/session.h"
#include "base/id.h"

struct sim_task;

/* Settings and counters shared by all agents. Only the event loop modifies them. */
struct sim_fleet {
	uv_loop_t *loop;
	uint64_t step_ms;                   /* delay between task states */
	size_t open;                        /* open sessions */
	size_t assigned, running;           /* wanted tasks, and how many of them are running */
	size_t refused;                     /* failed connections and lost sessions */
	void (*moved)(struct sim_fleet *f); /* called when a counter changes */
};

struct sim_agent {
	struct sim_fleet *fleet;
	char id[ID_CLUSTER_LEN + 1];
	char hostname[32];
	const char *roots; /* PEM, borrowed */
	struct stream_hub *hub;
	struct session_client *session;
	struct sim_task *tasks;
	size_t assigned, running; /* this agent's share of the fleet's counters */
	unsigned round;           /* number of complete assignment sets received */
	uv_timer_t step;
};

/* Opens a session to one of the managers with the identity `id`. `a` must not move afterwards. */
void sim_agent_start(struct sim_agent *a, struct tls_identity *id,
		     const struct session_manager *managers, size_t n);
/* Simulates a power failure: the agent goes silent and its tasks are no longer counted. */
void sim_agent_cut(struct sim_agent *a);
