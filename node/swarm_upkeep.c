/*
 * The leader backs up the swarm's state, applies retentions and prunes the repository.
 *
 * A chore is a series of restic commands whose result is recorded in the store. One runs at a time,
 * and a new leader repeats one that was interrupted. manager/rules/upkeep.h has the schedule.
 * Each begins with a listing, which gives the number of a new snapshot or the IDs to remove.
 */
#include "node/swarm_upkeep.h"

#include "agent/engine/engine.h"
#include "agent/engine/engine_restic.h"
#include "api/cluster/backup.h"
#include "base/clock.h"
#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/repository.h"
#include "base/log.h"
#include "base/str.h"
#include "manager/rules/forget_plan.h"
#include "node/swarm_impl.h"
#include "node/swarm_retention.h"

#define CHECK_MS 250 /* after a change of the store */

struct chore {
	struct swarm_upkeep *upkeep; /* NULL once the chore was abandoned */
	uint64_t version;            /* of the repository's object */
	struct swarm_repository result;
	struct repository_run *run; /* in `result` */
	struct http_pull saving;    /* set while the state is being encoded */
	struct buf input;
	LIST_OF(struct strs) commands;
	size_t next;
	struct strs snapshots; /* the slots' new ones, whose retention is due */

	/* The first command lists the snapshots, and another thread evaluates its output. */
	bool listing, evaluating;
	struct buf listed;
	struct err listing_error; /* why the list is incomplete */
	struct forget_plan plan;
	struct strs forgotten; /* the IDs that the plan removes */
	char *sequence;        /* the argument with the next snapshot's number */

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

/* Frees the chore, or leaves that to the callback of restic or of the evaluation. */
static void chore_drop(struct chore *c)
{
	if (c->upkeep)
		TAKE_PTR(c->upkeep)->chore = NULL;
	if (c->restic) {
		engine_restic_cancel(c->restic);
		return;
	}
	if (c->evaluating)
		return;
	if (c->saving.data)
		c->saving.done(c->saving.data);
	manager_cancel(c->call);
	LIST_EACH (args, &c->commands)
		strs_done(args);
	free(c->commands.v);
	free(c->run->error);
	free(c->result.highest_dated);
	free(c->sequence);
	strs_done(&c->snapshots);
	strs_done(&c->forgotten);
	forget_plan_done(&c->plan);
	buf_done(&c->listed);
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

static struct strs *chore_add(struct chore *c, const char *name)
{
	struct strs *args = LIST_ADD(&c->commands);

	strs_add(args, name);
	return args;
}

/* Plans the removal of the chosen snapshots, unless the listing may have lacked a later one. */
static void chore_plan_forget(struct chore *c)
{
	int64_t pruned = store_repository(manager_store(c->upkeep->swarm->manager))->pruned;
	struct strs *args = NULL;

	if (c->listing_error.code) {
		chore_record(c, err_text(&c->listing_error));
		return;
	}
	for (size_t i = 0; i < c->forgotten.n; i++) {
		if (i % LIMIT_FORGET_IDS == 0)
			args = chore_add(c, "forget");
		strs_add(args, c->forgotten.v[i]);
	}
	if (llabs(c->run->succeeded - pruned) >= LIMIT_UPKEEP_PERIOD_S * NS_PER_SEC) {
		(void)chore_add(c, "prune");
		c->result.pruned = c->run->succeeded;
	}
	if (c->next == c->commands.n)
		chore_record(c, NULL);
}

/* Plans the backup of the state. After an incomplete listing, it gets no number. */
static void chore_plan_state(struct chore *c)
{
	struct manager *m = c->upkeep->swarm->manager;
	struct seal_key *key = seal_key_from(store_repository(manager_store(m))->state_key.p);
	struct strs *args = chore_add(c, "backup");
	struct err e = ERR_INIT;

	*LIST_ADD(args) = xasprintf("--host=%s", c->plan.swarm);
	strs_add(args, "--tag=" RESTIC_TAG_SHOAL "," RESTIC_TAG_STATE);
	if (c->sequence)
		strs_add(args, c->sequence);
	engine_restic_date_add(args, world_wall_ns(&c->upkeep->swarm->world));
	strs_add(args, "--stdin");
	strs_add(args, "--stdin-filename=" REPOSITORY_STATE_FILE);
	if (api_state_save(m, key, &c->saving, &e) < 0)
		chore_record(c, err_text(&e));
	seal_key_unref(key);
}

static bool chore_is_current(const struct chore *c)
{
	struct manager *m = c->upkeep ? c->upkeep->swarm->manager : NULL;
	const struct swarm_repository *r = m ? store_repository(manager_store(m)) : NULL;

	return r && r->o.version.index == c->version && manager_is_leading(m);
}

/* Evaluates the listing. It runs on another thread. */
static void chore_evaluate(void *arg)
{
	CLEANUP(restic_snapshots_done) struct restic_snapshots list = {0};
	struct chore *c = arg;
	struct swarm_repository *result = &c->result;

	if (c->listing_error.code || restic_snapshots_parse(buf_text(&c->listed), c->listed.len,
							    &list, &c->listing_error) < 0)
		return;
	c->sequence = restic_sequence_argument(&list, c->plan.now_ns);
	if (c->run == &result->prune)
		forget_plan_apply(&c->plan, &list, &c->forgotten);
	result->highest_date = 1; /* the result is valid even if there is no snapshot */
	for (size_t i = list.n; i-- > 0;) {
		const struct restic_snapshot *s = &list.v[i];

		if (s->time > result->highest_date && str_same(s->swarm, c->plan.swarm) &&
		    !strs_has(&c->forgotten, s->id)) {
			result->highest_date = s->time;
			str_set(&result->highest_dated, s->id);
		}
	}
	buf_done(&c->listed);
}

/* Returns whether the chore continues after a step, and otherwise frees it. */
static bool chore_resumes(struct chore *c)
{
	if (c->upkeep)
		upkeep_arm(c->upkeep, 0);
	if (chore_is_current(c))
		return true;
	chore_drop(c);
	return false;
}

static void chore_evaluated(void *arg)
{
	struct chore *c = arg;

	c->evaluating = false;
	if (!chore_resumes(c))
		return;
	if (c->run == &c->result.state)
		chore_plan_state(c);
	else
		chore_plan_forget(c);
}

static void chore_on_listing_error(void *arg, const char *line)
{
	struct chore *c = arg;

	if (restic_line_reports_omission(line))
		(void)err_set(&c->listing_error, -EIO,
			      "restic cannot read all snapshots, so none is removed; `restic "
			      "snapshots` names the damaged ones");
}

static void chore_listed(void *arg, int status, struct buf *output, const struct err *e)
{
	struct chore *c = arg;
	struct swarm *s;

	c->restic = NULL;
	c->listing = false;
	if (!chore_resumes(c))
		return;
	if (status == -EMSGSIZE)
		c->listing_error = *e;
	if (status < 0 && !c->listing_error.code) {
		chore_record(c, err_text(e));
		return;
	}
	s = c->upkeep->swarm;
	c->listed = *output;
	*output = BUF_INIT(0);
	forget_plan_init(&c->plan, manager_store(s->manager), &c->snapshots,
			 manager_now_ns(s->manager));
	c->evaluating = true;
	engine_work(s->config.engine, chore_evaluate, chore_evaluated, c);
}

static void chore_command_done(void *arg, int status, struct buf *output, const struct err *e)
{
	struct chore *c = arg;
	struct err why = *e;

	c->restic = NULL;
	if (!chore_resumes(c))
		return;
	if (status < 0 && c->forgotten.n) /* it may have left the one with the highest date */
		c->result.highest_date = 0;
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
		.error_line = c->listing ? chore_on_listing_error : NULL,
		.done = c->listing ? chore_listed : chore_command_done,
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

/* Begins the chore that is due, or waits for the next one. */
static void upkeep_choose(struct swarm_upkeep *u, const struct store *s, int64_t now)
{
	struct strs snapshots = {0};
	int64_t state = upkeep_state_due(s, now), forget = upkeep_forget_due(s, now, &snapshots);
	int64_t due = MIN_OF(state, forget);
	struct strs *args;
	struct chore *c;

	if (u->resume_ns - now <= LIMIT_UPKEEP_RETRY_S * NS_PER_SEC) /* or the clock was set back */
		due = MAX_OF(due, u->resume_ns);
	/* The wait is bounded, because the clock may be set meanwhile. */
	upkeep_arm(u, due > now ? (uint64_t)MIN_OF((due - now) / NS_PER_MS + 1,
						   LIMIT_UPKEEP_RETRY_S * 1000)
				: 0);
	if (due > now) {
		strs_done(&snapshots);
		return;
	}
	c = u->chore = xcalloc(1, sizeof *c);
	*c = (struct chore){.upkeep = u,
			    .version = store_repository(s)->o.version.index,
			    .run = state <= now ? &c->result.state : &c->result.prune,
			    .input = BUF_INIT(LIMIT_SNAPSHOT),
			    .snapshots = snapshots,
			    .listing = true};
	c->run->succeeded = now;
	args = chore_add(c, "snapshots");
	strs_add(args, "--json");
	strs_add(args, "--tag=" RESTIC_TAG_SHOAL);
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
	else if (u->chore && !u->chore->restic && !u->chore->evaluating && !u->chore->call)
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
