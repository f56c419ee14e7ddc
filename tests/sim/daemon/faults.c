/*
 * Faults of hosts, disks, containers, network links and clocks.
 */
#include "base/clock.h"
#include "manager/store/store.h"
#include "sim/daemon/cfssl.h"
#include "sim/daemon/story.h"

#define NIGHT_S 1200 /* longest total outage; certificates are valid for an hour */
#define STALL_MS 60000
#define CLOCK_S 3000 /* largest clock offset; clocks must agree within an hour */

/* In MOOD_LINKS the links stay this slow after the repair, and the swarm must still converge. */
#define SLOW_RATE 500000ull /* bytes per second */

#define SLOW_DELAY_US (5 * SIM_MS)

/* A lagging follower receives a backlog of LAG_WRITES writes at LAG_RATE bytes per second. */
#define LAG_RATE 40000
#define LAG_WRITES 40
#define LAG_WRITE_BYTES 4000

static bool is_up(const struct host *h)
{
	return host_is_up(h);
}

static void start_fire(void *arg)
{
	struct host *h = arg;

	if (!host_is_up(h))
		host_start(h);
}

/* Restarts the host after a moment, after some seconds, or only when all faults are repaired. */
static void start_later(struct story *s, struct host *h)
{
	struct sim *sim = &s->rig->sim;

	if (sim_once_in(sim, 6))
		return;
	(void)sim_after(sim, sim_random(sim, (sim_once_in(sim, 2) ? 200 : 6000) * SIM_MS), NULL,
			start_fire, NULL, h);
}

static void fault_off(struct story *s, struct host *h)
{
	switch (sim_random(&s->rig->sim, 6)) {
	case 0:
		h->kill_at = 1 + (unsigned)sim_random(&s->rig->sim, 12);
		return;
	case 1:
		host_restart(h);
		return;
	case 2:
		host_kill(h, true);
		break;
	default:
		host_kill(h, false);
	}
	start_later(s, h);
}

static void fault_link(struct story *s, struct host *h)
{
	struct sim *sim = &s->rig->sim;
	struct host *other = s->rig->hosts[sim_random(sim, s->rig->n_hosts)];

	if (sim_once_in(sim, 3)) {
		h->place.up_rate = 20000ull << sim_random(sim, 8);
		h->place.delay_us = sim_random(sim, 30 * SIM_MS);
		sim_trace(sim, "%s sends %llu bytes per second, with a latency of %llu us",
			  h->node.name, (unsigned long long)h->place.up_rate,
			  (unsigned long long)h->place.delay_us);
		return;
	}
	if (other == h)
		return;
	sim_trace(sim, "the link between %s and %s changes", h->node.name, other->node.name);
	wire_cut(&s->rig->wire, h, other, !sim_once_in(sim, 4));
	if (sim_once_in(sim, 2))
		wire_cut(&s->rig->wire, other, h, true);
}

static void fault_clock(struct story *s, struct host *h)
{
	struct sim *sim = &s->rig->sim;

	host_clock_jump(h, ((int64_t)sim_random(sim, 2 * CLOCK_S) - CLOCK_S) * NS_PER_SEC -
				   h->node.wall_offset_ns);
	host_clock_drift(h, ((double)sim_random(sim, 200) - 100) / 1000);
	sim_trace(sim, "the clock of %s is %lld s ahead", h->node.name,
		  (long long)(h->node.wall_offset_ns / NS_PER_SEC));
}

/* Powers off all hosts and skips ahead in time, so that certificates age. */
static void fault_night(struct story *s)
{
	struct sim *sim = &s->rig->sim;

	for (unsigned i = 0; i < s->rig->n_hosts; i++) {
		if (host_is_up(s->rig->hosts[i]))
			host_kill(s->rig->hosts[i], true);
		(void)sim_after(sim, sim_random(sim, 500 * SIM_MS), NULL, start_fire, NULL,
				s->rig->hosts[i]);
	}
	s->rig->passed_ns += (int64_t)sim_random(sim, NIGHT_S) * NS_PER_SEC;
}

static void full_end(void *arg)
{
	host_disk_fault(arg, DISK_HEALTHY);
}

/* A manager exits if its disk becomes read-only, which is the same as being killed. */
static void fault_full(struct story *s, struct host *h)
{
	if (sim_once_in(&s->rig->sim, 2)) {
		host_disk_fault(h, h->manager || sim_once_in(&s->rig->sim, 3) ? DISK_NO_INODES
									      : DISK_READ_ONLY);
	} else {
		sim_trace(&s->rig->sim, "the disk of %s is full", h->node.name);
		host_fill(h, true);
	}
	(void)sim_after(&s->rig->sim, sim_random(&s->rig->sim, 4000 * SIM_MS), NULL, full_end, NULL,
			h);
}

static void restart_fire(void *arg)
{
	struct host *h = arg;

	if (host_is_up(h) && story->troubled)
		host_restart(h);
}

/* Restarts all daemons in sequence, without waiting for each to become healthy. */
static void fault_upgrade(struct story *s)
{
	struct sim *sim = &s->rig->sim;
	uint64_t gap = sim_random(sim, 3000 * SIM_MS);

	for (unsigned i = 0; i < s->rig->n_hosts; i++)
		(void)sim_after(sim, i * gap, NULL, restart_fire, NULL, s->rig->hosts[i]);
}

/* Returns true if another manager has the swarm's state and disk space to write it. */
static bool may_be_lost(const struct story *s, const struct host *h)
{
	for (unsigned i = 0; i < s->rig->n_hosts; i++) {
		const struct host *other = s->rig->hosts[i];

		if (other != h && !other->full && truth_manages(other) &&
		    store_cluster(manager_store(other->manager)))
			return true;
	}
	return false;
}

static void fault_lost(struct story *s, struct host *h)
{
	s->lost = true;
	host_lose(h);
	start_later(s, h);
}

/* Most stalls are short; some are longer than every timeout. */
static uint64_t stall_ms(struct sim *sim)
{
	return 1 + sim_random(sim, sim_once_in(sim, 2) ? STALL_MS : 4000);
}

void fault_manager_stalls(struct story *s)
{
	struct host *h = host_any(s, host_manages);

	host_stall(h, stall_ms(&s->rig->sim));
	rig_run(s->rig, h->node.stalled_until + 1);
}

static void fault_container(struct story *s, struct host *h)
{
	struct sim_container *c = h->containers;

	while (c && !c->running)
		c = c->next;
	if (c)
		container_exits(h, c, !sim_once_in(&s->rig->sim, 3));
}

void host_isolate(struct story *s, struct host *h, bool cut)
{
	sim_trace(&s->rig->sim, "%s is %s", h->node.name, cut ? "cut off" : "connected again");
	for (unsigned i = 0; i < s->rig->n_hosts; i++) {
		if (s->rig->hosts[i] == h)
			continue;
		wire_cut(&s->rig->wire, h, s->rig->hosts[i], cut);
		wire_cut(&s->rig->wire, s->rig->hosts[i], h, cut);
	}
}

static void fault_pass(struct story *s, uint64_t least_ms, uint64_t range_ms)
{
	rig_run(s->rig, s->rig->sim.now + (least_ms + sim_random(&s->rig->sim, range_ms)) * SIM_MS);
}

static bool runs_tasks(const struct host *h)
{
	for (const struct sim_container *c = h->containers; c; c = c->next)
		if (c->running)
			return host_is_up(h);
	return false;
}

/* Crashes containers while no manager is reachable. The restart ends the host's session at once. */
static void fault_crashes_alone(struct story *s)
{
	struct host *h = host_any(s, runs_tasks);

	if (!h)
		return;
	host_isolate(s, h, true);
	host_kill(h, false);
	host_start(h);
	for (uint64_t n = 1 + sim_random(&s->rig->sim, 8); n > 0; n--) {
		fault_pass(s, 200, 400);
		fault_container(s, h);
		if (sim_once_in(&s->rig->sim, 4))
			h->kill_at = 1 + (unsigned)sim_random(&s->rig->sim, 4);
		fault_pass(s, 1, 300);
		if (!host_is_up(h))
			host_start(h);
	}
	fault_pass(s, 0, 1000);
	host_isolate(s, h, false);
}

static bool is_follower(const struct host *h)
{
	return host_manages(h) && !manager_is_leading(h->manager);
}

static bool is_leader(const struct host *h)
{
	return host_manages(h) && manager_is_leading(h->manager);
}

/*
 * Lets a follower fall behind while it still hears the leader, replaces tasks, and restarts a
 * daemon, which may then connect to that follower.
 */
static void fault_lag(struct story *s)
{
	struct host *h;
	struct host *leader = host_any(s, is_leader), *follower = host_any(s, is_follower);
	size_t usual = s->write_bytes;

	if (!leader || !follower)
		return;
	sim_trace(&s->rig->sim, "%s falls behind", follower->node.name);
	s->rig->wire.narrow =
		(struct wire_narrow){.from = leader, .to = follower, .rate = LAG_RATE};
	for (int i = 0; i < LAG_WRITES && host_manages(leader); i++) {
		s->write_bytes = LAG_WRITE_BYTES;
		(void)client_writes(s, leader);
		s->write_bytes = usual;
		fault_pass(s, 5, 1);
	}
	if (host_manages(leader))
		(void)service_redeploy(s, leader, "s1");
	fault_pass(s, 500, 500);
	h = host_any(s, runs_tasks);
	if (h) {
		host_kill(h, sim_once_in(&s->rig->sim, 4));
		if (sim_once_in(&s->rig->sim, 3))
			worker_db_lose(h);
		host_start(h);
	}
	fault_pass(s, 500, 3000);
	s->rig->wire.narrow = (struct wire_narrow){0};
}

void fault_mounts(struct story *s, struct host *h)
{
	struct sim *sim = &s->rig->sim;

	h->mount_ms = sim_once_in(sim, 3) ? UINT64_MAX : 1 + sim_random(sim, 10000);
	sim_trace(sim, "the mounts of %s are %s", h->node.name,
		  h->mount_ms == UINT64_MAX ? "dead" : "slow");
}

void fault_begin(struct story *s)
{
	struct host *h = host_any(s, is_up);
	struct sim *sim = &s->rig->sim;

	if (!h)
		return;
	s->troubled = true;
	if (s->external && sim_once_in(sim, 3))
		cfssl_fault();
	if (s->mood == MOOD_CLOCKS && sim_once_in(sim, 2))
		fault_clock(s, h);
	else if (s->mood == MOOD_CLOCKS && sim_once_in(sim, 2))
		fault_night(s);
	else if (sim_once_in(sim, 8))
		fault_full(s, h);
	else if (sim_once_in(sim, 12))
		fault_upgrade(s);
	else if (sim_once_in(sim, 10))
		host_stall(h, stall_ms(sim));
	else if (sim_once_in(sim, 10))
		fault_container(s, h);
	else if (sim_once_in(sim, 6))
		fault_crashes_alone(s);
	else if (sim_once_in(sim, s->mood == MOOD_LINKS ? 3 : 8))
		fault_lag(s);
	else if (sim_once_in(sim, 16))
		fault_mounts(s, h);
	else if (s->mood != MOOD_DISASTERS && sim_once_in(sim, 12) && may_be_lost(s, h))
		fault_lost(s, h);
	else if (sim_once_in(sim, s->mood == MOOD_LINKS ? 2 : 4))
		fault_link(s, h);
	else
		fault_off(s, h);
}

void faults_end(struct story *s)
{
	for (unsigned i = 0; i < s->rig->n_hosts; i++)
		if (s->rig->hosts[i]->node.stalled_until > s->rig->sim.now)
			rig_run(s->rig, s->rig->hosts[i]->node.stalled_until + 1);
	for (unsigned i = 0; i < s->rig->n_hosts; i++) {
		struct host *h = s->rig->hosts[i];

		host_isolate(s, h, false);
		h->place.up_rate = s->mood == MOOD_LINKS ? SLOW_RATE : 0;
		h->place.delay_us = s->mood == MOOD_LINKS ? SLOW_DELAY_US : 50;
		host_disk_fault(h, DISK_HEALTHY);
		h->mount_ms = 0;
		h->kill_at = 0;
		host_clock_drift(h, 0);
		h->node.wall_offset_ns = 0;
		if (!host_is_up(h))
			host_start(h);
	}
	cfssl_repair();
	s->troubled = false;
	s->well_since = s->rig->sim.now;
}
