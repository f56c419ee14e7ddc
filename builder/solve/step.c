/*
 * Solving the steps of a stage: each is found in the cache, or executed and recorded.
 */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "builder/files/files.h"
#include "builder/run/run.h"
#include "builder/solve/solver.h"
#include "runtime/image/format/digest.h"

enum { CACHE_MISS, CACHE_HIT };

/* A step that is being solved. */
struct attempt {
	struct solver *solver;
	struct solver_stage *stage;
	const struct plan_step *plan;
	struct solver_step *step;
	bool known[KEY_KINDS]; /* the local cache has this key */
	bool is_new; /* its result was executed or imported, and is new to the local cache */
	int exit_code;
};

static bool reads_stages(const struct plan_step *step)
{
	for (size_t i = 0; i < step_input_count(step); i++)
		if (step_input(step, i).kind == PLAN_STAGE)
			return true;
	return false;
}

static int key_compute(struct attempt *a, enum key_kind kind, struct err *e)
{
	if (a->step->keys[kind].text[0])
		return 0;
	return step_key(a->stage, a->plan, kind, a->step, e);
}

/* Returns whether --no-cache applies to the step or to one before it. Its inputs are finished. */
static bool is_forced(const struct attempt *a)
{
	const struct plan_step *plan = a->plan;

	for (size_t i = 0; i < step_input_count(plan); i++)
		if (step_mounts_whole_stage(plan, i) &&
		    a->solver->stages[step_input(plan, i).index].forced)
			return true;
	return a->stage->plan->no_cache || (a->stage->forced && !(plan->copy && plan->copy->link));
}

static int lookup_local(struct attempt *a, enum key_kind kind, struct err *e)
{
	struct build_state *recorded = &a->step->recorded;
	auto_free char *found = NULL;
	int rc = cache_handle_lookup_text(a->solver->job->handle, a->step->keys[kind].text,
					  recorded, reads_stages(a->plan) ? &found : NULL, e);
	const char *text = str_or_empty(found);
	size_t n = strcspn(text, "\n");

	/* Without lineages, the record would not have been revoked when its inputs ran again. */
	if (rc == CACHE_HIT && kind == KEY_DEFINITION && !text[n])
		return CACHE_MISS;
	(void)snprintf(recorded->origin, sizeof recorded->origin, "%.*s", (int)n, text);
	return rc;
}

static int lookup_remote(struct attempt *a, const char *key, struct err *e)
{
	static const struct build_state empty;
	const struct build_job *job = a->solver->job;
	const struct build_state *parent =
		a->plan->copy && a->plan->copy->link ? &empty : &a->stage->state;
	struct build_state imported, *recorded = &a->step->recorded;
	int rc = remote_cache_lookup(a->solver->remote, key, a->step->vertex, &imported, e);

	if (rc != CACHE_HIT)
		return rc;
	rc = cache_handle_import(job->handle, parent, &imported, job->request->epoch_s, recorded,
				 e);
	a->is_new = true;
	memcpy(recorded->origin, imported.origin, sizeof recorded->origin);
	return rc < 0 ? rc : CACHE_HIT;
}

/* Looks up one key: first in the local cache if `local` is set, and then in the imported ones. */
static int lookup(struct attempt *a, enum key_kind kind, bool local, struct err *e)
{
	struct solver *s = a->solver;
	const char *key = a->step->keys[kind].text;
	int rc = key_compute(a, kind, e);

	if (rc < 0)
		return rc;
	if (kind == KEY_DEFINITION ? a->stage->plan->no_cache || a->stage->forced ||
					     step_reads_uncacheable(s, a->plan)
				   : is_forced(a))
		return CACHE_MISS;
	rc = local ? lookup_local(a, kind, e) : CACHE_MISS;
	a->known[kind] = rc == CACHE_HIT;
	return rc == CACHE_MISS && s->remote ? lookup_remote(a, key, e) : rc;
}

/* Calls `wait` for each stage that the step reads. Returns the lowest result, and at most 1. */
static int inputs_wait(struct attempt *a, int (*wait)(struct solver_stage *, struct err *),
		       struct err *e)
{
	int lowest = 1;

	for (size_t i = 0; lowest >= 0 && i < step_input_count(a->plan); i++) {
		struct plan_input input = step_input(a->plan, i);
		int rc = input.kind == PLAN_STAGE ? wait(&a->solver->stages[input.index], e) : 1;

		lowest = MIN_OF(lowest, rc);
	}
	return lowest;
}

/*
 * Looks up the definition in the imported caches, since an inline cache has no other key. A local
 * record would be older than the inputs, which are finished.
 */
static int lookup_imported_definition(struct attempt *a, struct err *e)
{
	int rc = lookup(a, KEY_DEFINITION, false, e);

	/* The result came from another run of the inputs, whose files may differ from ours. */
	if (rc == CACHE_HIT)
		a->step->keys[KEY_LAYERS] = a->step->keys[KEY_CONTENT] = (struct cache_key){0};
	return rc;
}

/* Searches the cache. After a miss, the step's inputs are finished and the stage is required. */
static int search(struct attempt *a, struct err *e)
{
	int rc = inputs_wait(a, stage_wait_settled, e);

	/* The inputs would have to be built, which a known definition avoids. */
	if (rc == 0 && !a->stage->missed) {
		rc = lookup(a, KEY_DEFINITION, !a->solver->restarted, e);
		if (rc != CACHE_MISS)
			return rc;
	}
	if (rc == 0) {
		rc = stage_miss(a->stage, e);
		if (rc != 0)
			return rc;
		rc = inputs_wait(a, stage_wait_finished, e);
	}
	if (rc < 0)
		return rc;
	rc = lookup(a, KEY_LAYERS, true, e);
	if (rc == CACHE_MISS && reads_stages(a->plan))
		rc = lookup(a, KEY_CONTENT, true, e);
	if (rc == CACHE_MISS && reads_stages(a->plan))
		rc = lookup_imported_definition(a, e);
	return rc == CACHE_MISS ? stage_miss(a->stage, e) : rc;
}

static int execute(struct attempt *a, struct err *e)
{
	const struct build_job *job = a->solver->job;
	const struct plan_step *plan = a->plan;
	const struct build_state *parent = &a->stage->state;
	struct build_state *result = &a->step->recorded;
	size_t n = step_input_count(plan);
	auto_free const struct build_tree **trees = xcalloc(n + 1, sizeof(struct build_tree *));
	struct run_step run = {plan->run, a->stage->plan->platform, parent,
			       trees,     a->step->vertex,          a->stage->plan->no_cache};

	for (size_t i = 0; i < n; i++)
		if (solver_input_tree(a->solver, step_input(plan, i), &trees[i], e) < 0)
			return e->code;
	(void)progress_start(job->progress, a->step->vertex);
	if (plan->run && cache_handle_exact_times(job->handle, parent, job->cancel, e) < 0)
		return e->code;
	if (plan->run)
		return run_execute(job, &run, result, &a->exit_code, e);
	if (plan->copy)
		return files_copy(job, plan->copy, trees, parent, result, e);
	return files_mkdir(job, plan->mkdir, parent, result, e);
}

/*
 * Writes one record. Those of a step with several keys hold its origin, because a later hit may not
 * know the key by content. The record by definition also holds the lineages that revoke it.
 */
static int record_key(const struct attempt *a, enum key_kind kind, struct err *e)
{
	auto_buf text = BUF_INIT(SIZE_MAX);

	(void)buf_adds(&text, a->step->recorded.origin);
	if (kind == KEY_DEFINITION)
		step_input_lineages(a->solver, a->plan, &text);
	return cache_handle_record_text(a->solver->job->handle, a->step->keys[kind].text,
					&a->step->recorded, a->plan->instruction,
					reads_stages(a->plan) ? buf_text(&text) : NULL, e);
}

/*
 * Records the result under the keys that the local cache lacks. A new result of a RUN revokes the
 * records by definition that were made from an earlier one.
 */
static int record(struct attempt *a, struct err *e)
{
	const struct cache_key *keys = a->step->keys;
	struct build_state *recorded = &a->step->recorded;
	bool several = reads_stages(a->plan);
	int rc = several ? key_compute(a, KEY_DEFINITION, e) : 0;

	if (!several || keys[KEY_CONTENT].text[0])
		memcpy(recorded->origin, keys[KEY_CONTENT].text, sizeof recorded->origin);
	for (size_t kind = 0; rc == 0 && kind < KEY_KINDS; kind++)
		if (keys[kind].text[0] && !a->known[kind])
			rc = record_key(a, (enum key_kind)kind, e);
	if (rc == 0 && a->is_new && a->plan->run)
		rc = cache_handle_revoke(a->solver->job->handle, a->step->lineage.text, e);
	return rc;
}

static int execute_and_record(struct attempt *a, struct err *e)
{
	int rc = solver_slot_take(a->solver, e);

	if (rc == 0)
		rc = execute(a, e);
	solver_slot_release(a->solver);
	a->is_new = true;
	return rc < 0 ? rc : record(a, e);
}

/* Executes a step for --no-cache. As in BuildKit, stages with the same step share one run of it. */
static int execute_forced(struct attempt *a, struct err *e)
{
	struct solver *s = a->solver;
	const char *key = a->step->keys[KEY_LAYERS].text;
	const struct build_state *shared;
	auto_key_claim claim = {0};
	int rc = key_claim(s->own, key, s->job->cancel, &claim, e);

	if (rc < 0)
		return rc;
	a->stage->forced = true;
	(void)pthread_mutex_lock(&s->lock);
	shared = s->job->request->classic ? NULL : MAP_GET(&s->forced, key);
	if (shared)
		a->step->recorded = *shared;
	(void)pthread_mutex_unlock(&s->lock);
	rc = shared ? record(a, e) : execute_and_record(a, e);
	if (rc < 0)
		return rc;
	(void)pthread_mutex_lock(&s->lock);
	*MAP_PUT(&s->forced, key) = a->step->recorded;
	(void)pthread_mutex_unlock(&s->lock);
	return CACHE_MISS;
}

/* Executes and records the step, unless another stage or build has just done so. */
static int execute_once(struct attempt *a, struct err *e)
{
	struct solver *s = a->solver;
	const char *key = a->step->keys[KEY_LAYERS].text;
	auto_key_claim claim = {0};
	int rc = key_claim(s->shared, key, s->job->cancel, &claim, e);

	if (rc == 0)
		rc = cache_handle_lookup(s->job->handle, key, &a->step->recorded, e);
	if (rc == CACHE_MISS)
		return execute_and_record(a, e);
	return rc < 0 || record(a, e) < 0 ? e->code : CACHE_HIT;
}

/* Returns CACHE_HIT, CACHE_MISS if the step was executed, STAGE_NOT_NEEDED or -errno. */
static int files_step_solve(struct attempt *a, struct err *e)
{
	struct solver_step *step = a->step;
	int rc = search(a, e);

	if (rc == CACHE_MISS)
		rc = is_forced(a) ? execute_forced(a, e) : execute_once(a, e);
	else if (rc == CACHE_HIT && record(a, e) < 0)
		return e->code;
	if (rc == CACHE_HIT || rc == CACHE_MISS)
		step->state = step->recorded;
	step->by_definition = a->known[KEY_DEFINITION];
	if (step->by_definition)
		a->stage->shortcut = true;
	return rc;
}

/* Solves a COPY --link. It becomes an ordinary copy where the two would give different files. */
static int link_step_solve(struct attempt *a, struct err *e)
{
	const struct build_job *job = a->solver->job;
	const struct build_state *parent = &a->stage->state;
	struct solver_step *step = a->step;
	struct plan_step plan = *a->plan;
	struct plan_copy copy = *plan.copy;
	struct attempt ordinary = {
		.solver = a->solver, .stage = a->stage, .plan = &plan, .step = step};
	int rc = CACHE_MISS, fits = files_can_link(job, &copy, parent, NULL, e);

	if (fits > 0) {
		rc = files_step_solve(a, e);
		if (rc != CACHE_HIT && rc != CACHE_MISS)
			return rc;
		fits = files_can_link(job, &copy, parent, &step->recorded, e);
	}
	if (fits < 0)
		return fits;
	if (fits)
		return cache_handle_stack(job->handle, parent, &step->recorded, &step->state, e) < 0
			       ? e->code
			       : rc;
	copy.link = false;
	plan.copy = &copy;
	memset(step->keys, 0, sizeof step->keys);
	return files_step_solve(&ordinary, e);
}

/* The arguments before the first FROM are reported as steps, but have no result. */
static bool is_global_args(const struct solver_stage *stage)
{
	return !stage->plan->from.instruction;
}

/* Solves an instruction that changes no files. In a classic build, later steps depend on it. */
static int metadata_step_solve(struct attempt *a, const struct solver_step *previous, struct err *e)
{
	struct solver_stage *stage = a->stage;
	struct cache_handle *handle = a->solver->job->handle;
	const char *text = step_metadata(a->solver, a->plan);
	bool follows_hit = previous->vertex && previous->vertex->cached;
	bool reuse = !stage->plan->no_cache && !stage->forced;
	struct build_state found, *recorded = &a->step->recorded;
	int local, rc;

	if (!text || is_global_args(stage))
		return follows_hit;
	stage_key_extend(stage, text);
	/* The record only has the time at which the instruction was first built. */
	rc = local = reuse ? cache_handle_lookup(handle, stage->key.text, &found, e) : CACHE_MISS;
	if (rc == CACHE_MISS && reuse)
		rc = remote_cache_lookup(a->solver->remote, stage->key.text, a->step->vertex,
					 &found, e);
	if (rc < 0)
		return rc;
	a->step->keys[KEY_LAYERS] = stage->key;
	*recorded = stage->state;
	recorded->origin[0] = '\0';
	recorded->created_ns = rc == CACHE_HIT ? found.created_ns : clock_wall_ns();
	if (local == CACHE_MISS &&
	    cache_handle_record(handle, stage->key.text, recorded, a->plan->instruction, e) < 0)
		return e->code;
	return rc;
}

/* Returns the key by content, which is the only key of a step that reads no stage. */
static const char *step_origin(const struct solver_step *step)
{
	if (step->recorded.origin[0])
		return step->recorded.origin;
	return step->keys[step->keys[KEY_DEFINITION].text[0] ? KEY_DEFINITION : KEY_LAYERS].text;
}

/* Gives a classic build's step the digest that stands in for an intermediate image's ID. */
static void result_set(struct solver_step *step, const struct solver_step *previous)
{
	auto_digest *d = digest_new();

	if (previous)
		digest_add(d, previous->result.text, DIGEST_TEXT_LEN);
	digest_add(d, step->vertex->name, strlen(step->vertex->name));
	digest_add(d, step->state.exported, strlen(step->state.exported));
	digest_end(d, step->result.text);
	step->vertex->result = step->result.text;
}

static int step_solve(struct solver_stage *stage, size_t at)
{
	struct solver *s = stage->solver;
	struct solver_step *step = &stage->steps[at];
	const struct solver_step *previous = at ? step - 1 : &stage->from;
	struct attempt a = {
		.solver = s, .stage = stage, .plan = &stage->plan->steps.v[at], .step = step};
	struct err e = ERR_INIT;
	int rc = cancel_check(s->job->cancel, &e);

	step->state = stage->state;
	if (rc == 0 && a.plan->copy && a.plan->copy->link)
		rc = link_step_solve(&a, &e);
	else if (rc == 0 && step_changes_files(a.plan))
		rc = files_step_solve(&a, &e);
	else if (rc == 0)
		rc = metadata_step_solve(&a, previous, &e);
	if (rc == STAGE_NOT_NEEDED)
		return rc;
	if (rc < 0) {
		if (step->vertex && (rc != -ECANCELED || step->vertex->started_ns))
			(void)progress_end(s->job->progress, step->vertex, rc, &e);
		solver_fail(s, a.plan, a.exit_code, &e);
		return rc;
	}

	stage->state = step->state;
	if (step_changes_files(a.plan)) {
		stage_key_extend(stage, step_origin(step));
		stage->lineage = step->lineage;
	}
	(void)pthread_mutex_lock(&s->lock);
	stage->next = at + 1;
	(void)pthread_mutex_unlock(&s->lock);
	if (s->job->request->classic && step->vertex && !is_global_args(stage))
		result_set(step, previous);
	if (step->vertex && rc == CACHE_HIT)
		progress_cached(s->job->progress, step->vertex);
	else if (step->vertex)
		(void)progress_end(s->job->progress, step->vertex, 0, NULL);
	return 0;
}

/* Sets the stage's state to that of its base. */
static int base_wait(struct solver_stage *stage, struct err *e)
{
	struct solver_stage *base;
	int rc;

	if (stage->plan->base.kind != PLAN_STAGE) {
		stage->state = stage->plan->image;
		stage->forced = stage->state.forced;
		memcpy(stage->lineage.text, stage->state.exported, sizeof stage->lineage.text);
		stage_key_extend(stage, stage->state.origin);
		return 0;
	}
	base = &stage->solver->stages[stage->plan->base.index];
	rc = stage_wait_settled(base, e);
	if (rc == 0) {
		rc = stage_miss(stage, e);
		if (rc != 0)
			return rc;
		rc = stage_wait_finished(base, e);
	}
	if (rc < 0)
		return rc;
	stage->state = base->state;
	stage->key = base->key;
	stage->lineage = base->lineage;
	stage->forced = base->forced;
	return 0;
}

int stage_solve(struct solver_stage *stage)
{
	struct solver *s = stage->solver;
	struct solver_step *from = &stage->from;
	struct err e = ERR_INIT;
	int rc = base_wait(stage, &e);

	if (rc < 0)
		solver_fail(s, NULL, 0, &e);
	if (rc != 0)
		return rc;
	from->state = stage->state;
	if (from->vertex && s->job->request->classic)
		result_set(from, NULL);
	if (from->vertex)
		(void)progress_end(s->job->progress, from->vertex, 0, NULL);
	for (size_t at = 0; rc == 0 && at < stage->plan->steps.n; at++)
		rc = step_solve(stage, at);
	return rc;
}

bool stage_is_outdated(const struct solver_stage *stage)
{
	for (const struct solver_step *step = stage->steps; step < stage->steps + stage->next;
	     step++) {
		const char *key = step->keys[KEY_DEFINITION].text;
		struct build_state now = {0};

		if (step->by_definition && (cache_handle_lookup(stage->solver->job->handle, key,
								&now, NULL) != CACHE_HIT ||
					    now.created_ns != step->recorded.created_ns))
			return true;
	}
	return false;
}

void stage_skip(struct solver_stage *stage)
{
	for (size_t at = stage->next; at < stage->plan->steps.n; at++)
		if (stage->steps[at].vertex)
			progress_cached(stage->solver->job->progress, stage->steps[at].vertex);
}

/* Creates the step's vertex if the client shows the step, and adds it to `*count`. */
static void vertex_add(struct solver *s, const struct plan_step *plan, struct solver_step *step,
		       unsigned *count)
{
	bool classic = s->job->request->classic;
	const char *name = classic ? plan->instruction : plan->name;

	if (!name && !step_changes_files(plan))
		return;
	step->vertex = progress_add(s->job->progress, "%s", str_or_empty(name));
	if (!classic) {
		progress_announce(s->job->progress, step->vertex);
	} else if (name) {
		step->vertex->step = ++*count;
		step->vertex->instruction = step->vertex->name;
	}
}

void solver_announce(struct solver *s)
{
	unsigned count = 0;

	for (size_t i = 0; i < s->plan->stages.n; i++) {
		struct solver_stage *stage = &s->stages[i];

		vertex_add(s, &stage->plan->from, &stage->from, &count);
		for (size_t at = 0; at < stage->plan->steps.n; at++)
			vertex_add(s, &stage->plan->steps.v[at], &stage->steps[at], &count);
	}
	LIST_EACH (vertex, &s->job->progress->vertices)
		if ((*vertex)->step)
			(*vertex)->n_steps = count;
}
