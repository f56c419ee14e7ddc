/*
 * The operator's steps and the faults that concern moves, backups and standby copies.
 */
#include "base/str.h"
#include "model/value/labels.h"
#include "sim/operator/data.h"

#define PATIENCE_US (300 * SECOND)
#define ANNOUNCE_US (3 * SECOND) /* for a shutdown to become known */
#define RESUME_US (60 * SECOND)  /* for the task to run again after a failed move */

static struct host *host_choose(void)
{
	return &history.hosts[random_in(0, HOSTS - 1)];
}

static struct host *standby_host(void)
{
	const struct slot_data *d = data_shown(leader_store());

	return d && d->standby ? host_find(d->standby->node) : NULL;
}

static bool database_runs_on(const struct host *h, bool ready)
{
	for (const struct sim_container *c = h->containers; c; c = c->next)
		if (c->running && (c->ready || !ready))
			return true;
	return false;
}

/* ---- Faults ---- */

static void flag_repair(void *flag)
{
	*(bool *)flag = false;
	fault_end();
}

static void flag_fault(const struct host *h, bool *flag, const char *what, uint64_t us)
{
	if (*flag)
		return;
	trace("FAULT: %s %s for %u s", h->node.name, what, (unsigned)(us / SECOND));
	fault_begin();
	*flag = true;
	(void)sim_after(&history.sim, us, NULL, flag_repair, NULL, flag);
}

static void host_isolate(struct host *h, uint64_t us)
{
	flag_fault(h, &site_of(h)->unreachable, "cannot reach the other hosts", us);
}

static void host_lose(struct host *h, uint64_t us)
{
	if (h->cut || !h->worker)
		return;
	if (chance(20)) {
		(chance(60) ? mover_restart : mover_lose_orders)(h, us);
		return;
	}
	if (chance(40)) {
		host_kill(h, chance(60), us);
		return;
	}
	host_cut(h, us);
	if (chance(70))
		host_isolate(h, us + random_in(0, 4 * SECOND) - SECOND / 2);
}

static void action_fault(struct host *h, enum volume_action action)
{
	trace("FAULT: the next action %d on %s fails", action, h->node.name);
	site_of(h)->failing = action;
}

void data_fault(void)
{
	static const enum volume_action actions[] = {ORDER_RECEIVE, ORDER_SEND_FINAL, ORDER_BACKUP,
						     ORDER_FETCH,   ORDER_INSTALL,    ORDER_RETIRE};
	uint64_t kind = random_in(0, 99),
		 us = random_in(SECOND, chance(70) ? 30 * SECOND : 90 * SECOND);
	enum volume_action action = actions[random_in(0, ARRAY_LEN(actions) - 1)];
	struct host *h = host_choose();

	if (kind < 5 && h->worker)
		mover_attach(h);
	else if (kind < 55)
		host_lose(h, us);
	else if (kind < 70)
		host_isolate(h, us);
	else if (kind < 80)
		flag_fault(h, &site_of(h)->disk_full, "has a full disk", us);
	else
		EACH_HOST (each)
			action_fault(each, action);
}

/* ---- Operations ---- */

static void operation_await(uint64_t us)
{
	uint64_t until = history.sim.now + us;

	while (slot_operation_of(data_shown(leader_await())) && history.sim.now < until)
		time_pass(SECOND / 10);
}

/* Usually waits for the end, and sometimes cancels it, or continues before it. */
static void operation_follow(struct app *db, bool accepted)
{
	if (!accepted)
		return;
	if (history.faulty && chance(50))
		fault_schedule(15 * SECOND);
	operation_await(chance(60) ? PATIENCE_US : random_in(0, 20 * SECOND));
	if (slot_operation_of(data_shown(leader_await())) && chance(40))
		(void)slot_command(db, CONTROL_SLOT_CANCEL, NULL, NULL);
}

static bool slot_move(struct app *db)
{
	return slot_command(db, CONTROL_SLOT_MOVE, chance(70) ? host_choose() : NULL, NULL);
}

static bool slot_restore(struct app *db)
{
	struct host *h = host_choose();
	const char *kept = chance(40) ? kept_choose(h) : NULL;

	if (kept)
		return slot_restore_kept(db, h, kept);
	return data_snapshot() && slot_command(db, CONTROL_SLOT_RESTORE,
					       chance(50) ? host_choose() : NULL, data_snapshot());
}

/* Pauses the database's node, and moves it away. If that fails, it must run there again. */
static void step_evacuate(struct app *db)
{
	struct host *from = data_owner();
	uint64_t fault_at = history.fault_at;
	bool calm = is_calm_for(30 * SECOND) && !data_is_unavailable() && !db->rebound &&
		    database_runs_on(from, true) && !app_is_unsettled(db);

	if (from->drained_at || !node_pause(from))
		return;
	site_of(from)->paused = true;
	if (chance(50))
		action_fault(from, ORDER_SEND_FINAL);
	if (slot_move(db))
		operation_await(PATIENCE_US);
	for (uint64_t until = history.sim.now + RESUME_US;
	     calm && history.fault_at == fault_at && data_owner() == from &&
	     !database_runs_on(from, false);
	     time_pass(SECOND))
		if (history.sim.now > until) {
			check_fail(CHECK_NOT_RESUMED,
				   "the move has failed, and the task does not run");
			break;
		}
	(void)node_activate(from);
	site_of(from)->paused = false;
}

/* Runs a job on the stopped database, and tries to move that meanwhile. */
static void step_maintain(struct app *db)
{
	bool moves_first = chance(50);

	if (!service_scale(db, 0))
		return;
	if (verdict_await(PATIENCE_US) == VERDICT_SUCCEEDED && db->shown->behaviour == WORKS) {
		if (moves_first && slot_move(db))
			operation_await(random_in(0, 20 * SECOND));
		(void)service_run(db);
		operation_follow(db, slot_move(db));
	}
	(void)service_scale(db, 1);
}

/* ---- Labels ---- */

static void standby_edit(struct service_spec *spec, const void *arg)
{
	standby_labels_set(arg, &spec->labels);
}

static void standby_change(struct app *db, enum standby_kind kind)
{
	static const char *const flags[] = {"--label-rm shoal.standby", "[a manual standby]",
					    "[an automatic standby]"};

	if (db->standby == STANDBY_NONE &&
	    (history.standby != STANDBY_NONE || db->image_volume || chance(50))) {
		swarm_standby_set(kind, STANDBY_S);
		return;
	}
	db->standby = kind;
	(void)service_update(db, flags[kind], standby_edit, db);
}

static void reset_edit(struct service_spec *spec, const void *arg)
{
	auto_free char *value = xasprintf("%u", history.result->commands);

	strmap_set(&spec->labels, STICKY_RESET_LABEL, value);
}

/* ---- Disasters ---- */

void data_recover(struct app *db)
{
	for (unsigned tries = 0; tries < 10; tries++) {
		struct host *h;

		operation_await(PATIENCE_US);
		h = data_owner();
		if (!h) /* a released slot waits if several hosts have its volume */
			(void)service_bind(db, host_choose());
		if (!h || h->volumes[VOLUME_DATA].exists)
			return;
		if (tries > 2 ||
		    (!slot_command(db, CONTROL_SLOT_FAILOVER, NULL, NULL) && !slot_restore(db)))
			(void)service_bind(db, h);
		time_pass(10 * SECOND);
	}
}

/* The database's host goes down, and may return with an empty disk. */
static void step_disaster(struct app *db)
{
	struct host *h = data_owner(), *standby = standby_host();
	bool wipes = chance(40) && is_calm_for(30 * SECOND) && !data_is_unavailable() &&
		     database_runs_on(h, true) &&
		     h->containers->started_at + 5 * SECOND < history.sim.now;

	if (standby && chance(30)) { /* the order to delete the standby's copy is still under way */
		host_lose(standby, 20 * SECOND);
		standby_change(db, STANDBY_NONE);
	}
	if (wipes && chance(30)) { /* the next task may be prepared already */
		(void)service_update(db, "--force", force_edit, NULL);
		time_pass(random_in(0, SECOND / 10));
	}
	if (wipes && h->worker) {
		host_kill(h, true, random_in(5 * SECOND, 60 * SECOND));
		trace("FAULT: %s loses its volume", h->node.name);
		h->volumes[VOLUME_DATA].exists = false;
		h->volumes[VOLUME_DATA].data = 0;
		if (chance(50)) /* the leader has not noticed yet, and assigns a task */
			(void)service_update(db, "--force", force_edit, NULL);
	} else {
		host_lose(h, random_in(20 * SECOND, 80 * SECOND));
	}
	time_pass(random_in(0, 40 * SECOND));
	if (chance(50))
		operation_follow(db, chance(60)
					     ? slot_command(db, CONTROL_SLOT_FAILOVER, NULL, NULL)
					     : slot_restore(db));
	else if (chance(15))
		(void)service_update(db, "--label-add " STICKY_RESET_LABEL, reset_edit, NULL);
	if (wipes)
		data_recover(db);
}

static void reboot_fire(void *h)
{
	host_start(h);
}

static bool rebooting; /* step_reboot() has a fault open, as has a host that is off */

static void announcement_fire(void *arg)
{
	struct host *h = arg;

	site_of(h)->announced &= history.open_faults == (unsigned)rebooting + !h->worker;
}

/* Reboots the host of the database or of its standby, often with a fault during the shutdown. */
static void step_reboot(void)
{
	struct host *h = chance(25) && standby_host() ? standby_host() : data_owner();

	if (!h->worker || mover_is_closing(h))
		return;
	if (history.faulty && chance(70))
		fault_schedule(10 * SECOND);
	site_of(h)->announced = is_calm_for(20 * SECOND);
	(void)sim_after(&history.sim, ANNOUNCE_US, NULL, announcement_fire, NULL, h);
	fault_begin();
	rebooting = true;
	if (host_shut_down(h))
		(void)sim_after(&history.sim, random_in(5 * SECOND, 60 * SECOND), NULL, reboot_fire,
				NULL, h);
	else
		site_of(h)->announced = false;
	rebooting = false;
	fault_end();
	time_pass(random_in(0, 40 * SECOND));
}

void step_data(struct app *db)
{
	uint64_t kind = random_in(0, 99);

	if (kind < 27 || !data_owner())
		operation_follow(db, slot_move(db));
	else if (kind < 37)
		step_evacuate(db);
	else if (kind < 45 && slot_command(db, CONTROL_SLOT_BACKUP, NULL, NULL))
		time_pass(random_in(0, 15 * SECOND));
	else if (kind < 57)
		operation_follow(db, slot_restore(db));
	else if (kind < 64)
		operation_follow(db, slot_command(db, CONTROL_SLOT_FAILOVER, NULL, NULL));
	else if (kind < 72)
		standby_change(db, (enum standby_kind)random_in(STANDBY_NONE, STANDBY_AUTOMATIC));
	else if (kind < 77)
		step_maintain(db);
	else if (kind < 81)
		(void)service_bind(db, host_choose());
	else if (kind < 87)
		step_reboot();
	else
		step_disaster(db);
}
