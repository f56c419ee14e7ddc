/*
 * The leader backs up the swarm's state, applies retentions and prunes the repository.
 *
 * A chore is a series of restic commands whose result is recorded in the store. One runs at a time,
 * and a new leader repeats one that was interrupted. manager/rules/upkeep.h has the schedule.
 */
#include "node/swarm_upkeep.h"

#include <inttypes.h>

#include "agent/engine/engine_restic.h"
#include "api/cluster/backup.h"
#include "base/clock.h"
#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/repository.h"
#include "base/log.h"
#include "manager/manager_backup.h"
#include "node/swarm_impl.h"
#include "node/swarm_retention.h"

#define CHECK_MS 250 /* after a change of the store */
#define STATE_TAGS RESTIC_TAG_SHOAL "," RESTIC_TAG_STATE

static const struct retention state_retention = {.last = 10, .daily = 14, .monthly = 6};

struct chore {
	struct swarm_upkeep *upkeep; /* NULL once the chore was abandoned */
	uint64_t version;            /* of the repository's object */
	struct swarm_repository result;
	struct repository_run *run; /* in `result` */
	struct http_pull saving;    /* set while the state is being encoded */
	struct buf input;
	LIST_OF(struct strs) commands;
	size_t next;
	bool listing; /* the output of the first command decides on the others */
	struct restic *restic;
	struct manager_call *call;
};

struct swarm_upkeep {
	struct swarm *swarm;
	struct store_watch watch;
	struct world_timer timer;
	bool soon;         /* the timer fires within CHECK_MS */
	int64_t resume_ns; /* no chore begins earlier */
	struct chore *chore;
	struct swarm_retention *delays;
};

static void upkeep_arm(struct swarm_upkeep *u, uint64_t delay_ms)
{
	u->soon = delay_ms <= CHECK_MS;
	world_timer_start(&u->swarm->world, &u->timer, delay_ms);
}

/* Frees the chore, or leaves that to restic's callback. */
static void chore_drop(struct chore *c)
{
	if (c->upkeep)
		TAKE_PTR(c->upkeep)->chore = NULL;
	if (c->restic) {
		engine_restic_cancel(c->restic);
		return;
	}
	if (c->saving.data)
		c->saving.done(c->saving.data);
	manager_cancel(c->call);
	LIST_EACH (args, &c->commands)
		strs_done(args);
	free(c->commands.v);
	free(c->run->error);
	buf_done(&c->input);
	free(c);
}

static void chore_recorded(void *arg, int status, const struct control_answer *answer,
			   const struct err *e)
{
	struct chore *c = arg;

	/* The chore is still due, and must not be repeated at once while writes are refused. */
	if (status < 0 && status != -ESTALE)
		c->upkeep->resume_ns = c->run->ended + LIMIT_UPKEEP_RETRY_S * NS_PER_SEC;
	c->call = NULL;
	upkeep_arm(c->upkeep, 0);
	chore_drop(c);
}

/* `error` is NULL after a success. */
static void chore_record(struct chore *c, const char *error)
{
	struct manager *m = c->upkeep->swarm->manager;
	const struct control_request r = {
		.op = CONTROL_REPOSITORY_RESULT, .version = c->version, .repository = &c->result};
	struct manager_call *call;

	if (error)
		log_error("cannot %s: %s",
			  c->run == &c->result.state ? "back up the swarm's state"
						     : "remove old snapshots",
			  error);
	c->run->ended = manager_now_ns(m);
	c->run->error = xstrdup(error);
	call = manager_control(m, &r, chore_recorded, c);
	if (call)
		c->call = call;
}

/* Adds a command for this swarm's snapshots with all of the comma-separated `tags`. */
static struct strs *chore_add(struct chore *c, const char *name, const char *tags)
{
	struct strs *args = LIST_ADD(&c->commands);

	strs_add(args, name);
	*LIST_ADD(args) = xasprintf("--host=%s", swarm_cluster(c->upkeep->swarm)->o.id);
	*LIST_ADD(args) = xasprintf("--tag=%s", tags);
	return args;
}

static void chore_add_forget(struct chore *c, const char *tags, const struct retention *keep)
{
	struct strs *args = chore_add(c, "forget", tags);

	strs_add(args, "--group-by=tags");
	*LIST_ADD(args) = xasprintf("--keep-last=%u", keep->last);
	*LIST_ADD(args) = xasprintf("--keep-hourly=%u", keep->hourly);
	*LIST_ADD(args) = xasprintf("--keep-daily=%u", keep->daily);
	*LIST_ADD(args) = xasprintf("--keep-weekly=%u", keep->weekly);
	*LIST_ADD(args) = xasprintf("--keep-monthly=%u", keep->monthly);
	*LIST_ADD(args) = xasprintf("--keep-yearly=%u", keep->yearly);
}

/*
 * A retention applies only to the history that has a new snapshot. Earlier ones may be those of a
 * removed service with the same name, whose retention was longer.
 */
static int chore_plan_forget(struct chore *c, const struct buf *json, struct err *e)
{
	const struct store *store = manager_store(c->upkeep->swarm->manager);
	struct restic_snapshots list = {0};
	struct retention keep;

	if (json && restic_snapshots_parse(buf_text(json), json->len, &list, e) < 0)
		return e->code;
	LIST_EACH (s, &list) {
		const struct service *svc = (const struct service *)store_named(
			store, KIND_SERVICE, str_or_empty(s->service));
		auto_free char *tags = NULL;

		if (!upkeep_retention(svc, &keep) || !snapshot_is_of_slot(s, svc, s->slot))
			continue;
		tags = xasprintf(RESTIC_TAG_SERVICE "%s," RESTIC_TAG_SLOT "%" PRIu64
						    "," RESTIC_TAG_HISTORY "%s",
				 s->service, s->slot, s->history);
		chore_add_forget(c, tags, &keep);
	}
	restic_snapshots_done(&list);
	chore_add_forget(c, STATE_TAGS, &state_retention);
	if (c->run->succeeded - store_repository(store)->pruned >=
	    LIMIT_UPKEEP_PERIOD_S * NS_PER_SEC) {
		strs_add(LIST_ADD(&c->commands), "prune");
		c->result.pruned = c->run->succeeded;
	}
	return 0;
}

/* Reads the tags of the new snapshots first, if there are any. */
static void chore_plan_list(struct chore *c, const struct strs *snapshots)
{
	struct strs *args;

	if (!snapshots->n) {
		(void)chore_plan_forget(c, NULL, NULL);
		return;
	}
	args = LIST_ADD(&c->commands);
	strs_add(args, "snapshots");
	strs_add(args, "--json");
	STRS_EACH (id, snapshots)
		strs_add(args, id);
	c->listing = true;
}

static bool chore_is_current(const struct chore *c)
{
	struct manager *m = c->upkeep ? c->upkeep->swarm->manager : NULL;
	const struct swarm_repository *r = m ? store_repository(manager_store(m)) : NULL;

	return r && r->o.version.index == c->version && manager_is_leading(m);
}

static void chore_command_done(void *arg, int status, struct buf *output, const struct err *e)
{
	struct chore *c = arg;
	struct err why = *e;

	c->restic = NULL;
	if (c->upkeep)
		upkeep_arm(c->upkeep, 0);
	if (!chore_is_current(c)) {
		chore_drop(c);
		return;
	}
	if (status == 0 && c->listing)
		status = chore_plan_forget(c, output, &why);
	c->listing = false;
	if (status == -EBUSY && c->run == &c->result.prune)
		(void)err_wrap(&why, UPKEEP_POSTPONED);
	if (status < 0 || c->next == c->commands.n)
		chore_record(c, status < 0 ? err_text(&why) : NULL);
}

/* Encodes a piece of the state, or starts the next command. */
static void chore_advance(struct chore *c)
{
	struct swarm *s = c->upkeep->swarm;
	struct restic_command command = {
		.repository = &store_repository(manager_store(s->manager))->repository,
		.input = {(uint8_t *)c->input.p, c->input.len},
		.background = c->run == &c->result.prune,
		.lock_wait_ms = c->run == &c->result.prune ? LIMIT_UPKEEP_LOCK_MS : 0,
		.read_only = c->listing,
		.output_max = c->listing ? LIMIT_REPOSITORY_LIST : 0,
		.done = chore_command_done,
		.arg = c};
	auto_buf piece = BUF_INIT(LIMIT_SNAPSHOT);
	int more;

	if (!c->saving.data) {
		*LIST_ADD(&c->commands.v[c->next]) = NULL;
		command.args = (const char *const *)c->commands.v[c->next++].v;
		c->restic = engine_restic_run(s->config.engine, &command);
		return;
	}
	more = c->saving.pull(c->saving.data, &piece);
	if (more <= 0)
		c->saving.done(TAKE_PTR(c->saving.data));
	if (more < 0 || buf_join(&c->input, &piece) < 0)
		chore_record(c, "it is too large");
	else
		upkeep_arm(c->upkeep, 0);
}

static void chore_plan_state(struct chore *c, const struct swarm_repository *r)
{
	struct strs *args = chore_add(c, "backup", STATE_TAGS);
	struct seal_key *key = seal_key_from(r->state_key.p);
	struct err e = ERR_INIT;

	strs_add(args, "--stdin");
	strs_add(args, "--stdin-filename=" REPOSITORY_STATE_FILE);
	if (api_state_save(c->upkeep->swarm->manager, key, &c->saving, &e) < 0)
		chore_record(c, err_text(&e));
	seal_key_unref(key);
}

/* Begins the chore that is due, or waits for the next one. */
static void upkeep_choose(struct swarm_upkeep *u, const struct store *s, int64_t now)
{
	struct strs snapshots = {0};
	int64_t state = upkeep_state_due(s), forget = upkeep_forget_due(s, &snapshots);
	int64_t due = MAX_OF(MIN_OF(state, forget), u->resume_ns);
	struct chore *c;

	/* The wait is bounded, because the clock may be set meanwhile. */
	upkeep_arm(u, due > now ? (uint64_t)MIN_OF((due - now) / NS_PER_MS + 1,
						   LIMIT_UPKEEP_RETRY_S * 1000)
				: 0);
	if (due <= now) {
		c = u->chore = xcalloc(1, sizeof *c);
		*c = (struct chore){.upkeep = u,
				    .version = store_repository(s)->o.version.index,
				    .run = state <= now ? &c->result.state : &c->result.prune,
				    .input = BUF_INIT(LIMIT_SNAPSHOT)};
		c->run->succeeded = now;
		if (state <= now)
			chore_plan_state(c, store_repository(s));
		else
			chore_plan_list(c, &snapshots);
	}
	strs_done(&snapshots);
}

/* Retention and pruning give way to a backup of the state, and are repeated afterwards. */
static bool chore_must_yield(const struct chore *c, const struct store *s)
{
	return c->run == &c->result.prune && !c->call && upkeep_state_is_pending(s);
}

static void upkeep_fire(struct world_timer *t)
{
	struct swarm_upkeep *u = container_of(t, struct swarm_upkeep, timer);
	struct manager *m = u->swarm->manager;

	u->soon = false;
	if (u->chore &&
	    (!chore_is_current(u->chore) || chore_must_yield(u->chore, manager_store(m))))
		chore_drop(u->chore);
	if (!u->chore && manager_is_leading(m) && store_repository(manager_store(m)))
		upkeep_choose(u, manager_store(m), manager_now_ns(m));
	else if (u->chore && !u->chore->restic && !u->chore->call)
		chore_advance(u->chore);
}

void swarm_upkeep_poke(struct swarm *s)
{
	struct swarm_upkeep *u = s->upkeep;

	if (u)
		swarm_retention_poke(u->delays);
	if (u && !u->soon &&
	    (u->chore || (store_count(manager_store(s->manager), KIND_REPOSITORY) &&
			  manager_is_leading(s->manager))))
		upkeep_arm(u, CHECK_MS);
}

static void upkeep_on_applied(void *arg, uint64_t version, bool swapped)
{
	swarm_upkeep_poke(arg);
}

void swarm_upkeep_watch(struct swarm *s, struct manager *m)
{
	struct swarm_upkeep *u = TAKE_PTR(s->upkeep);

	if (u) {
		if (u->chore)
			chore_drop(u->chore);
		store_watch_remove(manager_store(s->manager), &u->watch);
		world_timer_stop(&s->world, &u->timer);
		swarm_retention_free(u->delays);
		free(u);
	}
	if (!m)
		return;
	u = s->upkeep = xcalloc(1, sizeof *u);
	*u = (struct swarm_upkeep){.swarm = s,
				   .watch = {.applied = upkeep_on_applied, .arg = s},
				   .timer.fire = upkeep_fire,
				   .delays = swarm_retention_new(s, m)};
	store_watch_add(manager_store(m), &u->watch);
}
