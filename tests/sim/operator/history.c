/*
 * The generator of a history.
 *
 * The operator deploys working releases, and then takes a few random steps while faults occur. The
 * history then idles for as long as a check needs. Finally the operator repairs everything and
 * deploys working releases again.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "model/value/labels.h"
#include "sim/operator/backups.h"
#include "sim/operator/follow.h"
#include "sim/operator/life.h"

#define PATIENCE_US (400 * SECOND) /* for a verdict */
#define IDLE_US (500 * SECOND)
#define PROTECTS_EVERY 7 /* seeds; see data.h */
#define FOLLOWS_AT 3     /* the remainder of the seeds that follow.h describes */
#define LIFE_AT 5        /* the same for life.h */

struct history history;
static jmp_buf failed;

void trace(const char *format, ...)
{
	char line[600];
	va_list args;

	history.sim.digest = (history.sim.digest ^ history.sim.now) * 0x100000001b3ull;
	if (!history.options->trace)
		return;
	va_start(args, format);
	(void)vsnprintf(line, sizeof line, format, args);
	va_end(args);
	(void)printf("%8.3f %s\n", (double)history.sim.now / SECOND, line);
	(void)fflush(stdout);
}

uint64_t random_in(uint64_t low, uint64_t high)
{
	return low + sim_random(&history.sim, high - low + 1);
}

bool chance(unsigned percent)
{
	return sim_percent(&history.sim, percent);
}

/* Does not return once the history has failed. */
void time_pass(uint64_t us)
{
	sim_run(&history.sim, history.sim.now + us);
	if (history_has_failed())
		longjmp(failed, 1);
}

static void tick(void *arg)
{
	hosts_tick();
	containers_tick();
	EACH_CONTAINER (c)
		if (history.protects && c->running && !container_is_frozen(c))
			data_write(c);
	check_state();
	check_expiry();
	(void)sim_after(&history.sim, SECOND, NULL, tick, NULL, NULL);
}

/* ---- Steps that concern any app ---- */

void command_follow(bool accepted)
{
	if (accepted)
		(void)verdict_await(chance(80) ? 150 * SECOND : random_in(0, 15 * SECOND));
}

enum behaviour behaviour_choose(const struct app *a)
{
	static const enum behaviour services[] = {
		WORKS,   WORKS,   WORKS,       WORKS,         DOWNLOADS_SLOWLY, STARTS_SLOWLY,
		CRASHES, CRASHES, NEVER_READY, TURNS_UNREADY, HAS_NO_IMAGE};

	if (a->role == APP_MIGRATE)
		return chance(50) ? WORKS : CRASHES;
	if (a->role == APP_CRON)
		return chance(50) ? WORKS : NEVER_READY;
	if (a->role == APP_WEB && chance(16))
		return chance(60) ? CRASHES_LATE : WRONG_PORT;
	return services[random_in(0, ARRAY_LEN(services) - 1)];
}

/* A stack is mostly changed through its file. */
static bool uses_stack(const struct app *a)
{
	return history.is_stack && (a->role == APP_MIGRATE || chance(80));
}

/* Deploys another app with a rollback on failure, and leaves the defective release in the file. */
static void deploy_beside(const struct app *defective)
{
	EACH_APP (a) {
		if (a == defective)
			continue;
		a->in_file = release_new(a, behaviour_choose(a));
		command_follow(stack_deploy(true));
		return;
	}
}

static void step_deploy(struct app *a)
{
	struct app *web = &history.apps[APP_WEB];
	struct release *r = release_new(a, behaviour_choose(a));

	if (!uses_stack(a)) {
		command_follow(service_deploy(a, r));
		return;
	}
	a->in_file = r;
	if (web->dependency == a && chance(80))
		web->in_file = release_new(web, chance(70) ? WORKS : behaviour_choose(web));
	command_follow(stack_deploy(chance(25)));
	if (r->behaviour >= CRASHES && chance(50))
		deploy_beside(a);
}

static void step_retry(struct app *a)
{
	command_follow(uses_stack(a) ? stack_deploy(chance(10)) : service_deploy(a, a->requested));
}

static void step_rollback(struct app *a)
{
	command_follow(uses_stack(a) ? stack_rollback() : service_rollback(a, chance(10)));
}

static void label_edit(struct service_spec *spec, const void *arg)
{
	const char *const *label = arg;

	if (label[1])
		strmap_set(&spec->labels, label[0], label[1]);
	else
		strmap_remove(&spec->labels, label[0]);
}

bool label_change(struct app *a, const char *name, const char *value)
{
	const char *const label[] = {name, value};
	auto_free char *flags = value ? xasprintf("--label-add %s=%s", name, value)
				      : xasprintf("--label-rm %s", name);

	return service_update(a, flags, label_edit, label);
}

void force_edit(struct service_spec *spec, const void *arg)
{
	spec->task.force_update++;
}

/* At least one host stays active. */
static void step_drain(void)
{
	struct host *h = &history.hosts[random_in(0, HOSTS - 1)];
	unsigned drained = 0;

	EACH_HOST (other)
		drained += other->drained_at != 0;
	if (h->drained_at || drained == HOSTS - 1) {
		EACH_HOST (other)
			if (other->drained_at)
				(void)node_activate(other);
	} else {
		(void)node_drain(h, chance(50));
	}
	time_pass(random_in(0, 20 * SECOND));
}

/* ---- Steps of each role ---- */

bool canaries_hold(const struct app *a)
{
	const struct deployment *d = app_service(leader_await(), a)->deployment;

	return d && d->state == DEPLOYMENT_HOLDING;
}

static void step_load(void)
{
	history.load = chance(70) ? 4 * AUTOSCALE_MAX : 1;
	trace("the load is enough for %u tasks", history.load);
	time_pass(random_in(5 * SECOND, chance(70) ? 25 * SECOND : 120 * SECOND));
}

static void step_server(struct app *a)
{
	uint64_t kind = random_in(0, 99);
	uint64_t fewest =
		a->image_volume == IMAGE_VOLUME_SESSIONS ? 2 : 1; /* one would have data */
	bool failed_before = a->requested != a->good;

	if (a->autoscales && chance(canaries_hold(a) ? 50 : 25))
		step_load();
	else if (canaries_hold(a) && chance(50))
		command_follow(chance(50) ? service_promote(a) : service_rollback(a, false));
	else if (a->canary && chance(6))
		command_follow(label_change(a, CANARY_LABEL, "0"));
	else if (kind < (failed_before ? 25 : 55))
		step_deploy(a);
	else if (kind < (failed_before ? 50 : 58))
		step_retry(a);
	else if (kind < 72)
		step_rollback(a);

	else if (kind < 76)
		command_follow(label_change(a, "note", release_name(a->shown)));
	else if (kind < 78)
		command_follow(service_update(a, "--force", force_edit, NULL));
	else if (kind < 84 && !a->autoscales && !a->global)
		command_follow(service_scale(a, random_in(fewest, a->fills_host ? HOSTS : 4)));
	else if (kind < 95)
		step_drain();
	else if (service_rebalance(a))
		time_pass(random_in(0, 20 * SECOND));
}

static void volume_copy(struct host *to, unsigned data)
{
	trace("$ volume import on %s, with write %u", to->node.name, data);
	to->volumes[VOLUME_DATA].exists = true;
	to->volumes[VOLUME_DATA].data = data;
	host_describe(to);
	time_pass(SECOND);
}

/* Stops the database, moves or copies its volume as the manual describes, and starts it again. */
static void step_database_move(struct app *db)
{
	struct host *to = &history.hosts[random_in(0, HOSTS - 1)];
	struct app *avoider = &history.apps[APP_AVOIDER];

	if (!service_scale(db, 0) || verdict_await(PATIENCE_US) != VERDICT_SUCCEEDED)
		return;
	if (avoider->used) {
		command_follow(service_deploy(avoider, release_new(avoider, WORKS)));
	} else if (is_calm_for(5 * SECOND)) {
		volume_copy(to, history.data);
		(void)service_bind(db, to);
	}
	command_follow(service_scale(db, 1));
}

static void step_database(struct app *db)
{
	uint64_t kind = random_in(0, 99);

	if (kind < 35)
		step_deploy(db);
	else if (kind < 42)
		step_retry(db);
	else if (kind < 54)
		step_rollback(db);
	else if (kind < 70 || !db->sticky || history.protects)
		step_drain();
	else if (kind < 78)
		(void)service_run(db);
	else if (kind < 92 || history.apps[APP_AVOIDER].used)
		step_database_move(db);
	else if (service_bind(db, &history.hosts[random_in(0, HOSTS - 1)]))
		time_pass(random_in(0, 20 * SECOND));
}

static void step_cron(struct app *a)
{
	const struct service *s = app_service(leader_await(), a);
	uint64_t kind = random_in(0, 99);

	if (!strmap_get(&s->spec.labels, SCHEDULE_LABEL)) { /* any update would run it */
		step_drain();
	} else if (kind < 30) {
		step_deploy(a);
	} else if (kind < 50) {
		a->may_run = true;
		(void)service_update(a, "--force", force_edit, NULL);
	} else if (kind < 70) {
		step_rollback(a);
	} else if (kind < 76 && !a->has_timeout &&
		   !strmap_get(&s->spec.labels, SCHEDULE_SUSPEND_LABEL)) {
		(void)label_change(a, SCHEDULE_LABEL, NULL);
	} else if (kind < 84) {
		(void)label_change(a, SCHEDULE_SUSPEND_LABEL, chance(70) ? "true" : "false");
	} else {
		step_drain();
	}
	time_pass(random_in(5 * SECOND, 50 * SECOND));
}

static void step(void)
{
	struct app *apps = history.apps, *dependency = apps[APP_WEB].dependency;

	if (history.faulty && chance(50))
		fault_schedule(chance(50) ? 8 * SECOND : 30 * SECOND);
	if (following.kind)
		step_follow(&apps[APP_WEB]);
	else if (backups.active && chance(70))
		step_backups(&apps[APP_DB]);
	else if (history.protects && chance(75))
		step_data(&apps[APP_DB]);
	else if (apps[APP_DB].used)
		step_database(&apps[APP_DB]);
	else if (apps[APP_CRON].used)
		step_cron(&apps[APP_CRON]);
	else if (dependency && dependency->role == APP_API && chance(60))
		step_server(dependency);
	else if (dependency && chance(40))
		step_deploy(dependency);
	else
		step_server(&apps[APP_WEB]);
	time_pass(random_in(0, chance(70) ? 3 * SECOND : 30 * SECOND));
}

/* ---- Phases ---- */

/* Deploys the files' releases, and promotes their canaries. Returns whether all have succeeded. */
static bool all_deploy(bool create)
{
	enum verdict_result result = VERDICT_SUCCEEDED;

	if (history.is_stack && !stack_deploy(false))
		return false;
	if (history.is_stack)
		result = verdict_await(PATIENCE_US);
	EACH_APP (a) {
		if (!history.is_stack && result == VERDICT_SUCCEEDED) {
			if (create ? !service_create(a) : !service_deploy(a, a->in_file))
				return false;
			a->requested = a->in_file;
			result = verdict_await(PATIENCE_US);
		}
		if (result == VERDICT_HELD && canaries_hold(a) && service_promote(a))
			result = verdict_await(PATIENCE_US);
		if (history.is_stack && result == VERDICT_SUCCEEDED && a->role == APP_API &&
		    stack_deploy(false))
			result = verdict_await(PATIENCE_US);
	}
	return result == VERDICT_SUCCEEDED;
}

/* A sticky database may find its data on a host, and an older copy on another. */
static void data_import(void)
{
	const struct app *db = &history.apps[APP_DB];
	uint64_t first = random_in(0, HOSTS - 1);

	if (!db->sticky || db->image_volume || history.apps[APP_AVOIDER].used || history.protects ||
	    chance(60))
		return;
	if (chance(30))
		volume_copy(&history.hosts[(first + 1) % HOSTS], ++history.data);
	volume_copy(&history.hosts[first], ++history.data);
}

/* Binds the database to the host with its latest data, as a problem's advice says. */
static void data_settle(void)
{
	struct app *db = &history.apps[APP_DB];
	unsigned copies = 0;

	EACH_HOST (h)
		copies += h->volumes[VOLUME_DATA].exists;
	EACH_CONTAINER (c)
		if (c->release->app == db && c->running)
			return;
	EACH_HOST (h)
		if (db->sticky && copies > 1 && h->volumes[VOLUME_DATA].exists &&
		    h->volumes[VOLUME_DATA].data == history.data) {
			(void)service_bind(db, h);
			return;
		}
}

static void setup(void)
{
	apps_choose();
	if (following.kind)
		source_push(history.apps[APP_WEB].in_file);
	history.load = 1;
	if (history.has_quota)
		(void)quota_set(4);
	data_import();
	if (history.data > 1) {
		if (history.is_stack ? stack_deploy(false) : service_create(&history.apps[APP_DB]))
			time_pass(random_in(0, 100 * SECOND));
		data_settle();
		time_pass(10 * SECOND);
	}
	if (!all_deploy(history.data < 2))
		check_fail(CHECK_RECOVERY, "the first deployment has not succeeded");
	follow_start(&history.apps[APP_WEB]);
}

static void idle(void)
{
	uint64_t until = history.sim.now + IDLE_US;

	history.faulty = false;
	trace("the operator does nothing");
	do
		time_pass(5 * SECOND);
	while (history.open_faults || (checks_are_pending() && history.sim.now < until));
}

static void recover(void)
{
	bool needed = false;

	EACH_HOST (h)
		if (h->drained_at)
			(void)node_activate(h);
	history.load = 1;
	while (!is_calm_for(15 * SECOND))
		time_pass(SECOND);
	if (history.protects)
		data_recover(&history.apps[APP_DB]);
	if (following.kind) {
		follow_recover(&history.apps[APP_WEB]);
		return;
	}
	EACH_APP (a) {
		if (a->role == APP_CRON || a->role == APP_ONCE)
			return;
		needed |= a->requested != a->good || app_is_unsettled(a) || a->shortfall.since;
	}
	if (!needed)
		return;
	EACH_APP (a)
		a->in_file = release_new(a, WORKS);
	if (!all_deploy(false)) {
		check_fail(CHECK_RECOVERY, "working releases were not deployed, without any fault");
		return;
	}
	time_pass(2 * SECOND);
	EACH_APP (a)
		check_recovered(a);
}

/* Decides whether the history is one of those that data.h, life.h or follow.h describe. */
static void kind_choose(void)
{
	const struct history_options *o = history.options;
	bool data = o->data || o->backups;

	backups.active = o->backups;
	life.active = o->life ||
		      (!data && !o->follow && !o->impact && o->seed % PROTECTS_EVERY == LIFE_AT);
	history.protects = life.active || data || (!o->follow && o->seed % PROTECTS_EVERY == 0);
	if (!history.protects && (o->follow || o->seed % PROTECTS_EVERY == FOLLOWS_AT))
		following.kind = chance(50) ? FOLLOWS_TAG : FOLLOWS_BRANCH;
}

static void history_play(void)
{
	const struct history_options *o = history.options;

	if (!o->rollbacks)
		kind_choose();
	history.managers = chance(following.kind ? 25 : 12) ? 3 : 1;
	managers_start();
	hosts_start();
	tick(NULL);
	time_pass(3 * SECOND);
	if (life.active) {
		life_play();
		return;
	}
	if (o->rollbacks) {
		apps_choose();
		rollbacks_play();
		idle();
		recover();
		return;
	}
	setup();
	history.faulty = chance(65);
	for (uint64_t steps = random_in(3, 14); steps; steps--)
		step();
	idle();
	if (o->impact) {
		impact_play();
		return;
	}
	recover();
	if (history.protects)
		check_data_settled();
	if (backups.active)
		backups_finish(&history.apps[APP_DB]);
	if (following.kind)
		providers_play();
}

void history_run(const struct history_options *options, struct history_result *ret)
{
	history.options = options;
	history.result = ret;
	sim_init(&history.sim, &(struct sim_options){.seed = options->seed});
	/* Otherwise consecutive seeds would draw the same numbers, shifted by one. */
	history.sim.random = sim_random(&history.sim, UINT64_MAX);
	if (!setjmp(failed))
		history_play();
	ret->digest = history.sim.digest;
	if (history_has_failed() && strcmp(history.sim.failure, "check") != 0)
		(void)snprintf(ret->failures[CHECK_SIMULATION], sizeof ret->failures[0], "%.390s",
			       history.sim.failure);
}
