/*
 * Faults of managers that are alive but cannot keep up.
 *
 * A stalled manager does nothing for a while. A slow one needs long for each iteration of its event
 * loop. A crowded one has more connections to accept than it can, as when thousands of agents
 * reconnect. None of this may cost a worker its tasks.
 */
#include "base/limits/swarm/liveness.h"
#include "base/limits/swarm/stream.h"
#include "base/mem.h"
#include "sim/daemon/socket.h"
#include "sim/daemon/story.h"

#define OVERLOAD_MS 70000 /* the longest of most overloads */
/* The others outlast the time that a node gets while a follower is behind. */
#define LONG_OVERLOAD_MS ((LIMIT_RETURN_BEATS + LIMIT_UNREPORTED_BEATS) * 5000)
#define ITERATION_MS 2500 /* the longest iteration of a slow manager */
#define CROWD_MS 250      /* the interval at which a crowded manager's backlog is refilled */
#define CROWD (4 * LIMIT_HANDSHAKES) /* connections that wait; an agent times out behind them */

struct overload {
	struct host *host;
	uint64_t until;
	uint64_t iteration_ms; /* the mean; 0 if the manager is crowded instead */
};

static void overload_fire(void *arg)
{
	struct overload *o = arg;
	struct sim *sim = &o->host->rig->sim;
	uint64_t ms = CROWD_MS;

	if (sim->now >= o->until) {
		free(o);
		return;
	}
	if (o->iteration_ms) {
		ms = o->iteration_ms / 2 + sim_random(sim, o->iteration_ms);
		o->host->node.stalled_until = sim->now + ms * SIM_MS;
	} else {
		socket_backlog_fill(o->host, CROWD);
	}
	(void)sim_after(sim, ms * SIM_MS + HOST_TURN_US, NULL, overload_fire, NULL, o);
}

static void overload_start(struct host *h, uint64_t until, uint64_t iteration_ms)
{
	const struct overload o = {.host = h, .until = until, .iteration_ms = iteration_ms};

	sim_trace(&h->rig->sim, "%s is %s for %llu ms", h->node.name,
		  iteration_ms ? "slow" : "crowded",
		  (unsigned long long)((until - h->rig->sim.now) / SIM_MS));
	overload_fire(xmemdup(&o, sizeof o));
}

void fault_managers_overloaded(struct story *s)
{
	struct sim *sim = &s->rig->sim;
	struct host *one = host_any(s, host_manages), *killed = host_any(s, host_manages);
	uint64_t until =
		sim->now +
		sim_random(sim, (sim_once_in(sim, 5) ? LONG_OVERLOAD_MS : OVERLOAD_MS) * SIM_MS);
	uint64_t iteration_ms = sim_once_in(sim, 3) ? 0 : 1 + sim_random(sim, ITERATION_MS);
	bool all = sim_once_in(sim, 2);

	for (unsigned i = 0; i < s->rig->n_hosts; i++)
		if (s->rig->hosts[i] == one || (all && host_manages(s->rig->hosts[i])))
			overload_start(s->rig->hosts[i], until, iteration_ms);
	if (killed && sim_once_in(sim, 2)) { /* its agents must find a manager meanwhile */
		host_kill(killed, false);
		host_start(killed);
	}
	rig_run(s->rig, until + 2 * ITERATION_MS * SIM_MS);
}
