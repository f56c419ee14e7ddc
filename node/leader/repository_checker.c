/*
 * The leader checks the backup repository on a schedule, and records the results.
 *
 * manager/rules/repository_check.h has the schedule, and api/backup/check_run.h the commands. A
 * check takes no lock, so the leader's own retention waits for it here. A new leader repeats a
 * check that was interrupted.
 *
 * restic's check uses the nodes' key and reads no other, so a probe of the keys follows it.
 */
#include "node/leader/repository_checker.h"

#include "api/backup/check_run.h"
#include "base/clock.h"
#include "base/limits/swarm/repository.h"
#include "base/log.h"
#include "base/str.h"
#include "base/timers.h"
#include "manager/member/member.h"
#include "manager/rules/repository_check.h"
#include "node/leader/repository_keys.h"
#include "node/leader/repository_maintenance.h"

#define POLL_MS 250 /* after a change of the store, and while a job of the maintenance runs */
#define WAIT_MAX_MS (LIMIT_MAINTENANCE_RETRY_S * 1000) /* the clock may be set meanwhile */

struct repository_checker {
	struct manager *manager;
	struct engine *engine;
	struct repository_maintenance *maintenance;
	struct store_watch watch;
	struct world_timer timer;
	bool soon; /* the timer fires within POLL_MS */

	/* A check has these in turn. */
	struct check_run *run;
	struct swarm_repository *result; /* it stays until the store has it */
	struct key_check *probe;
	struct manager_call *call;
	struct repository access;    /* what the check uses */
	struct repository_keys keys; /* the stored ones that the probe has started from */
};

static void checker_arm(struct repository_checker *c, uint64_t delay_ms)
{
	c->soon = delay_ms <= POLL_MS;
	world_timer_start(manager_world(c->manager), &c->timer, delay_ms);
}

/* Ends the check, if there is one, and lets the maintenance continue. */
static void check_drop(struct repository_checker *c)
{
	if (c->run)
		check_run_cancel(TAKE_PTR(c->run));
	key_check_cancel(TAKE_PTR(c->probe));
	manager_cancel(TAKE_PTR(c->call));
	table_free(&swarm_repository_table, TAKE_PTR(c->result));
	table_done(&repository_table, &c->access);
	table_done(&repository_keys_table, &c->keys);
	(void)repository_maintenance_hold(c->maintenance, MAINTENANCE_HOLD_NOTHING);
}

static void check_recorded(void *arg, int status, const struct control_answer *answer,
			   const struct err *e)
{
	struct repository_checker *c = arg;

	c->call = NULL;
	if (status == 0 || status == -ESTALE)
		check_drop(c);
	else
		(void)repository_maintenance_hold(c->maintenance, MAINTENANCE_HOLD_REMOVALS);
	checker_arm(c, c->result ? WAIT_MAX_MS : 0);
}

/* The write would make a running job of the maintenance start again, so it waits for that. */
static void check_record(struct repository_checker *c, const struct repository_keys *stored)
{
	const struct control_request r = {.op = CONTROL_REPOSITORY_RESULT, .repository = c->result};
	struct manager_call *call;

	if (!table_equal(&repository_keys_table, stored, &c->keys)) /* the probe is out of date */
		str_set(&c->result->keys.fault, NULL);
	if (!repository_maintenance_hold(c->maintenance, MAINTENANCE_HOLD_ALL))
		checker_arm(c, POLL_MS);
	else if ((call = manager_control(c->manager, &r, check_recorded, c)))
		c->call = call;
}

static void probe_ended(void *arg, const struct repository_keys *keys)
{
	struct repository_checker *c = arg;

	c->probe = NULL;
	str_set(&c->result->keys.fault, keys->fault);
	checker_arm(c, 0);
}

static void check_ended(void *arg, struct swarm_repository *result, const struct err *e)
{
	struct repository_checker *c = arg;
	const struct swarm_repository *r = store_repository(manager_store(c->manager));

	if (e->code)
		log_error("the check of the backup repository has failed: %s", err_text(e));
	c->run = NULL;
	c->result = table_dup(&swarm_repository_table, result);
	if (r && r->keys.checked && !r->keys.fault) {
		table_copy(&repository_keys_table, &c->keys, &r->keys);
		c->probe = key_probe_start(c->engine, r, probe_ended, c);
	}
	checker_arm(c, 0);
}

/* Begins the check once it is due and no retention runs. */
static void check_begin(struct repository_checker *c, const struct store *s)
{
	int64_t period_ms = timer_ms(TIMER_BACKUP_CHECK, LIMIT_CHECK_PERIOD_S * 1000LL);
	int64_t now = manager_now_ns(c->manager);
	int64_t due = repository_check_due(store_repository(s), period_ms * NS_PER_MS, now);

	if (due > now || control_feature_check(s, FEATURE_BACKUP_CHECKS, "", NULL) < 0) {
		check_drop(c);
		if (due > now)
			checker_arm(c, (uint64_t)MIN_OF((due - now) / NS_PER_MS + 1, WAIT_MAX_MS));
	} else if (!repository_maintenance_hold(c->maintenance, MAINTENANCE_HOLD_REMOVALS)) {
		checker_arm(c, POLL_MS);
	} else {
		table_copy(&repository_table, &c->access, &store_repository(s)->repository);
		c->run = check_run_start(c->engine, s, CHECK_SCHEDULED, check_ended, c);
	}
}

static void checker_fire(struct world_timer *t)
{
	struct repository_checker *c = container_of(t, struct repository_checker, timer);
	const struct store *s = manager_store(c->manager);
	/* The swarm that writes to a rehearsal's repository checks it. */
	const struct swarm_repository *r =
		store_repository_is_writable(s) ? store_repository(s) : NULL;

	c->soon = false;
	if (!r || (c->access.id && !table_equal(&repository_table, &c->access, &r->repository)))
		check_drop(c);
	if (!r || c->run || c->probe || c->call)
		return;
	if (c->result)
		check_record(c, &r->keys);
	else
		check_begin(c, s);
}

static void checker_on_applied(void *arg, uint64_t version, bool swapped)
{
	struct repository_checker *c = arg;

	if (!c->soon && (c->access.id || store_count(manager_store(c->manager), KIND_REPOSITORY)))
		checker_arm(c, POLL_MS);
}

struct repository_checker *repository_checker_start(struct manager *m, struct engine *engine,
						    struct repository_maintenance *maintenance)
{
	struct repository_checker *c = xcalloc(1, sizeof *c);

	*c = (struct repository_checker){.manager = m,
					 .engine = engine,
					 .maintenance = maintenance,
					 .watch = {.applied = checker_on_applied, .arg = c},
					 .timer.fire = checker_fire};
	store_watch_add(manager_store(m), &c->watch);
	checker_on_applied(c, 0, false);
	return c;
}

void repository_checker_stop(struct repository_checker *c)
{
	check_drop(c);
	store_watch_remove(manager_store(c->manager), &c->watch);
	world_timer_stop(manager_world(c->manager), &c->timer);
	free(c);
}
