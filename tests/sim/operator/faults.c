/*
 * The faults of a history. Each is repaired after a while, except that a container which has become
 * unready may stay so.
 */
#include "sim/operator/data.h"
#include "sim/operator/follow.h"

#define HOUR_NS (3600 * NS_PER_SEC)

void fault_begin(void)
{
	history.open_faults++;
	history.fault_at = history.sim.now;
	EACH_APP (a)
		a->disturbed = true;
}

void fault_end(void)
{
	history.open_faults--;
	history.fault_at = history.sim.now;
}

bool is_calm_for(uint64_t us)
{
	return !history.open_faults && history.leading_since &&
	       history.sim.now >= MAX_OF(history.fault_at, history.leading_since) + us;
}

/* Returns a ready container, preferably of the newest release, or NULL. */
static struct sim_container *container_choose(void)
{
	bool newest = chance(50);
	struct sim_container *found = NULL;
	unsigned n = 0;

	EACH_CONTAINER (c) {
		if (!c->ready || c->release->behaviour >= CRASHES ||
		    (newest && c->release != c->release->app->shown))
			continue;
		if (sim_once_in(&history.sim, ++n))
			found = c;
	}
	return found;
}

static void container_fault(bool crash)
{
	struct sim_container *c = container_choose();

	if (!c)
		return;
	trace("FAULT: %s %s", container_name(c), crash ? "crashes" : "becomes unready");
	fault_begin();
	c->sick = !crash;
	if (crash)
		container_exit(c, 1);
	else
		container_ready_set(c, false);
	fault_end();
}

static void crash_fire(void *arg)
{
	container_fault(true);
}

static void host_fault(void)
{
	const struct sim_container *c = container_choose();
	struct host *h = c ? c->host : &history.hosts[random_in(0, HOSTS - 1)];
	uint64_t us = random_in(SECOND, 40 * SECOND);

	if (h->cut || !h->worker)
		return;
	if (chance(60))
		host_cut(h, us);
	else
		host_kill(h, chance(50), us);
}

static void leader_fault(void)
{
	uint64_t us = random_in(SECOND, 30 * SECOND);

	if (!managers_are_up() || !leader_replica())
		return;
	leader_kill(us);
	if (chance(40))
		(void)sim_after(&history.sim, random_in(0, us / 2), NULL, crash_fire, NULL, NULL);
}

/* A jump of the clocks excuses nothing, so it does not count as a disturbance. */
static void clock_fault(void)
{
	int64_t hours = chance(75) ? 2 : -2;

	trace("FAULT: all clocks jump by %d hours", (int)hours);
	history.clocks_jumped = true;
	if (hours > 0) {
		history.earlier_jump_at = history.jump_at;
		history.jump_at = history.sim.now;
	}
	clocks_jump(hours * HOUR_NS);
}

static void fault_fire(void *arg)
{
	uint64_t kind = random_in(0, 99);

	if (!history.faulty)
		return;
	history.faults_fired++;
	if (history.requesting) /* the operator always learns whether a request was accepted */
		fault_schedule(SECOND);
	else if (history.protects && chance(60))
		data_fault();
	else if (following.kind && chance(40))
		leader_fault();
	else if (kind < 35)
		host_fault();
	else if (kind < 55)
		leader_fault();
	else if (kind < 70)
		clock_fault();
	else
		container_fault(kind < 88);
}

void fault_schedule(uint64_t us)
{
	(void)sim_after(&history.sim, random_in(1, us), NULL, fault_fire, NULL, NULL);
}
