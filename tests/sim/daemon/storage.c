/*
 * Histories in which only the storage of tasks fails: mounts are slow or dead, and the disks of
 * workers are read-only or have no free inodes.
 *
 * No node goes down, so each invariant holds without exception. Service s0 has the mounts.
 */
#include <string.h>

#include "manager/store/store.h"
#include "sim/daemon/story.h"

#define REPORT_MS 1000  /* for a node's description to reach the leader */
#define UPDATE_MS 10000 /* for an update that nothing delays */
#define MOUNTS_MS 300000

void storage_check_start(const struct host *h, const struct sim_container *c)
{
	for (unsigned i = 0; story->mood == MOOD_STORAGE && i < rig->n_hosts; i++)
		for (const struct sim_container *o = rig->hosts[i]->containers; o; o = o->next)
			if (o != c && strcmp(o->slot, c->slot) == 0 &&
			    (o->running || o->mounted_until > rig->sim.now))
				sim_fail(&rig->sim,
					 "%s starts task %s while task %s still has the volumes of "
					 "%s",
					 h->node.name, c->task, o->task, c->slot);
}

static bool host_is_worker(const struct host *h)
{
	const struct truth_node *n = truth_node(&story->truth, host_node(h));

	return n && !n->manager;
}

/* Returns whether all replicas run the service's current template. */
static bool service_is_updated(const char *name)
{
	const struct store *store = manager_store(rig->hosts[0]->manager);
	const struct service *svc = (const struct service *)store_named(store, KIND_SERVICE, name);
	const struct task *t;
	struct store_walk w;
	uint64_t n = 0;

	for (store_walk_service_tasks(&w, store, svc->o.id); (t = store_walk_next(&w));)
		n += t->template_version == svc->template_version && task_is_wanted(t) &&
		     t->status.state == TASK_RUNNING;
	return n == service_replicas(&svc->spec);
}

static void update_begin(struct story *s, const char *name)
{
	struct ask *a = service_redeploy(s, rig->hosts[0], name);

	if (!a || !request_wait(rig, a, UPDATE_MS) || a->status < 0)
		sim_fail(&rig->sim, "service %s cannot be updated", name);
}

static void update_await(const char *name, uint64_t ms, const char *during)
{
	uint64_t until = rig->sim.now + ms * SIM_MS;

	while (!rig->sim.failure[0] && !service_is_updated(name)) {
		if (rig->sim.now >= until)
			sim_fail(&rig->sim, "the update of %s does not finish %s", name, during);
		rig_run(rig, rig->sim.now + 200 * SIM_MS);
	}
}

static void mounts_fail(struct story *s)
{
	struct host *h = host_any(s, host_is_up);

	fault_mounts(s, h);
	update_begin(s, "s0");
	rig_run(rig, rig->sim.now + sim_random(&rig->sim, 2000 * SIM_MS));
	update_begin(s, "s1");
	update_await("s1", UPDATE_MS, "while another service waits for its mounts");
	rig_run(rig, rig->sim.now + sim_random(&rig->sim, 20000 * SIM_MS));
	h->mount_ms = 0;
	update_begin(s, "s0"); /* a failed start has paused the first one */
	update_await("s0", MOUNTS_MS, "after the mounts are repaired");
}

static void disk_fails(struct story *s, struct host *h)
{
	unsigned before;

	host_disk_fault(h, sim_once_in(&rig->sim, 2) ? DISK_READ_ONLY : DISK_NO_INODES);
	rig_run(rig, rig->sim.now + REPORT_MS * SIM_MS);
	before = h->prepares;
	update_begin(s, "s1");
	update_await("s1", UPDATE_MS, "while a worker's disk is unwritable");
	if (h->prepares != before)
		sim_fail(&rig->sim, "%s got a task although its disk is unwritable", h->node.name);
	if (sim_once_in(&rig->sim, 3)) { /* its manager must start once the disk is repaired */
		(void)operator_role(s, host_node(h), true);
		rig_run(rig, rig->sim.now + REPORT_MS * SIM_MS);
	}
	host_disk_fault(h, DISK_HEALTHY);
}

void storage_run(struct story *s, int steps)
{
	update_begin(s, "s1");
	update_await("s1", UPDATE_MS, "without any fault");
	for (int i = 0; i < (steps < 0 ? 2 : steps) && !rig->sim.failure[0]; i++) {
		struct host *worker = host_any(s, host_is_worker);

		if (worker && sim_once_in(&rig->sim, 2))
			disk_fails(s, worker);
		else
			mounts_fail(s);
	}
}
