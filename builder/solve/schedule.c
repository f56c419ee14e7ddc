/*
 * The solver's threads, and how they wait for each other.
 *
 * All stages start at once and advance as far as the cache takes them. A stage that misses the
 * cache pauses until it is required: it is a target, the base of a required stage, or an input of a
 * required stage that has missed the cache too.
 */
#include "base/limits/build/build.h"
#include "builder/solve/solver.h"

static void lock(struct solver *s)
{
	(void)pthread_mutex_lock(&s->lock);
}

static void unlock(struct solver *s)
{
	(void)pthread_mutex_unlock(&s->lock);
}

static void unlock_and_wake(struct solver *s)
{
	(void)pthread_cond_broadcast(&s->changed);
	unlock(s);
}

/* Waits for a change with the lock held. Returns false if the build is cancelled. */
static bool await(struct solver *s)
{
	if (!s->cancelled)
		(void)pthread_cond_wait(&s->changed, &s->lock);
	return !s->cancelled;
}

/* Releases the lock. Returns `result`, or -ECANCELED if the build is cancelled. */
static int unlock_with(struct solver *s, int result, struct err *e)
{
	bool cancelled = s->cancelled;

	unlock(s);
	return cancelled ? err_set(e, -ECANCELED, "the build was cancelled") : result;
}

static void on_cancel(void *arg)
{
	struct solver *s = arg;

	lock(s);
	s->cancelled = true;
	unlock_and_wake(s);
}

void solver_fail(struct solver *s, const struct plan_step *step, int exit_code, const struct err *e)
{
	lock(s);
	if (!s->err.code) {
		s->err = *e;
		s->failure->exit_code = exit_code;
		if (step && e->code != -ECANCELED)
			s->failure->lines = step->lines;
	}
	unlock(s);
	cancel_signal(s->job->cancel);
}

static void require(struct solver *s, struct plan_input input)
{
	if (input.kind == PLAN_STAGE)
		s->stages[input.index].required = true;
}

/* Spreads `required` with the lock held. One pass suffices, since inputs have lower indexes. */
static void requirements_spread(struct solver *s)
{
	for (size_t i = s->plan->stages.n; i-- > 0;) {
		const struct solver_stage *stage = &s->stages[i];

		if (!stage->required || stage->finished)
			continue;
		require(s, stage->plan->base);
		for (size_t at = stage->next; stage->missed && at < stage->plan->steps.n; at++) {
			const struct plan_step *step = &stage->plan->steps.v[at];

			for (size_t k = 0; k < step_input_count(step); k++)
				require(s, step_input(step, k));
		}
	}
}

int stage_miss(struct solver_stage *stage, struct err *e)
{
	struct solver *s = stage->solver;

	lock(s);
	if (!stage->missed) {
		stage->missed = true;
		requirements_spread(s);
		(void)pthread_cond_broadcast(&s->changed);
	}
	while (!stage->required && !s->complete && await(s))
		;
	return unlock_with(s, stage->required ? 0 : STAGE_NOT_NEEDED, e);
}

int stage_wait_settled(struct solver_stage *stage, struct err *e)
{
	struct solver *s = stage->solver;

	lock(s);
	while (!stage->finished && !stage->missed && await(s))
		;
	return unlock_with(s, stage->finished, e);
}

int stage_wait_finished(struct solver_stage *stage, struct err *e)
{
	struct solver *s = stage->solver;

	lock(s);
	while (!stage->finished && await(s))
		;
	return unlock_with(s, 0, e);
}

int solver_slot_take(struct solver *s, struct err *e)
{
	lock(s);
	while (s->running >= LIMIT_BUILD_STEPS_AT_ONCE && await(s))
		;
	s->running++;
	return unlock_with(s, 0, e);
}

void solver_slot_release(struct solver *s)
{
	lock(s);
	s->running--;
	unlock_and_wake(s);
}

static int source_tree(struct solver *s, const struct solver_source *source,
		       const struct build_tree **ret, struct err *e)
{
	int rc;

	lock(s);
	while (!source->finished && await(s))
		;
	rc = unlock_with(s, 0, e);
	if (rc < 0)
		return rc;
	if (source->err.code) {
		*e = source->err;
		return e->code;
	}
	*ret = source->tree;
	return 0;
}

static int stage_tree(struct solver_stage *stage, const struct build_tree **ret, struct err *e)
{
	struct solver *s = stage->solver;
	struct build_tree *tree = &stage->tree;
	int rc = 0;

	(void)pthread_mutex_lock(&s->mounts);
	if (tree->root < 0) {
		tree->version = stage->state.exported[0] ? stage->state.exported : NULL;
		rc = cache_handle_exact_times(s->job->handle, &stage->state, s->job->cancel, e);
		if (rc == 0)
			rc = cache_handle_mount(s->job->handle, &stage->state, &tree->root,
						&tree->layers, e);
	}
	(void)pthread_mutex_unlock(&s->mounts);
	*ret = tree;
	return rc;
}

int solver_input_tree(struct solver *s, struct plan_input input, const struct build_tree **ret,
		      struct err *e)
{
	*ret = NULL;
	if (input.kind == PLAN_SOURCE)
		return source_tree(s, &s->sources[input.index], ret, e);
	return input.kind == PLAN_STAGE ? stage_tree(&s->stages[input.index], ret, e) : 0;
}

/* Fetches sources until none is left. The step that reads a source reports its failure. */
static void *fetch_thread(void *arg)
{
	struct solver *s = arg;

	lock(s);
	while (!s->cancelled && s->next_source < s->plan->sources.n) {
		size_t i = s->next_source++;
		struct solver_source *source = &s->sources[i];

		unlock(s);
		source->err.code = sources_open(s->fetcher, &s->plan->sources.v[i], &source->tree,
						&source->err);
		lock(s);
		source->finished = true;
		(void)pthread_cond_broadcast(&s->changed);
	}
	unlock(s);
	return NULL;
}

static void *stage_thread(void *arg)
{
	struct solver_stage *stage = arg;

	if (stage_solve(stage) == 0) {
		lock(stage->solver);
		stage->finished = true;
		unlock_and_wake(stage->solver);
	}
	return NULL;
}

/* Starts a thread, or fails the build. */
static bool thread_start(struct solver *s, pthread_t *thread, void *(*run)(void *), void *arg)
{
	int rc = pthread_create(thread, NULL, run, arg);
	struct err e;

	if (rc != 0) {
		(void)err_code(&e, -rc, "cannot start a thread for the build");
		solver_fail(s, NULL, 0, &e);
	}
	return rc == 0;
}

static void stages_run_parallel(struct solver *s)
{
	struct err e;

	for (size_t i = 0; i < s->plan->stages.n; i++) {
		struct solver_stage *stage = &s->stages[i];

		stage->has_thread = thread_start(s, &stage->thread, stage_thread, stage);
	}
	LIST_EACH (target, &s->plan->targets)
		if (stage_wait_finished(&s->stages[*target], &e) < 0)
			solver_fail(s, NULL, 0, &e);
	lock(s);
	s->complete = true;
	unlock_and_wake(s);
	for (size_t i = 0; i < s->plan->stages.n; i++)
		if (s->stages[i].has_thread)
			(void)pthread_join(s->stages[i].thread, NULL);
	for (size_t i = 0; i < s->plan->stages.n && !s->err.code; i++)
		if (!s->stages[i].finished)
			stage_skip(&s->stages[i]);
}

static void stages_init(struct solver *s)
{
	const struct plan *plan = s->plan;

	s->complete = false;
	s->stages = xcalloc(plan->stages.n, sizeof *s->stages);
	for (size_t i = 0; i < plan->stages.n; i++)
		s->stages[i] = (struct solver_stage){
			.solver = s,
			.plan = &plan->stages.v[i],
			.steps = xcalloc(plan->stages.v[i].steps.n + 1, sizeof(struct solver_step)),
			.required = s->job->request->classic,
			.tree.root = -1,
		};
	LIST_EACH (target, &plan->targets)
		s->stages[*target].required = true;
	requirements_spread(s);
	solver_announce(s);
}

static void stages_done(struct solver *s)
{
	for (size_t i = 0; i < s->plan->stages.n; i++) {
		fd_close_at(&s->stages[i].tree.root);
		strs_done(&s->stages[i].tree.layers);
		strs_done(&s->stages[i].run_lineages);
		free(s->stages[i].steps);
	}
	free(s->stages);
}

/*
 * Resets the stages if a step was found by its definition, and what it was made from has run again
 * since. The result would otherwise combine two runs. Returns whether it has done so.
 */
static bool stages_restart(struct solver *s)
{
	struct build_progress *progress = s->job->progress;
	bool outdated = false;

	for (size_t i = 0; !outdated && !s->err.code && i < s->plan->stages.n; i++)
		outdated = stage_is_outdated(&s->stages[i]);
	if (!outdated)
		return false;
	(void)progress_end(
		progress,
		progress_add(progress,
			     "[internal] update the cached steps that read a rebuilt stage"),
		0, NULL);
	s->restarted = true;
	stages_done(s);
	stages_init(s);
	return true;
}

static void solver_init(struct solver *s)
{
	(void)pthread_mutex_init(&s->definitions, NULL);
	(void)pthread_mutex_init(&s->mounts, NULL);
	(void)pthread_mutex_init(&s->lock, NULL);
	(void)pthread_cond_init(&s->changed, NULL);
	s->own = solve_shared_new();
	s->sources = xcalloc(s->plan->sources.n + 1, sizeof *s->sources);
	stages_init(s);
}

int solver_run(struct solver *s, struct err *e)
{
	pthread_t fetchers[LIMIT_BUILD_FETCHES_AT_ONCE];
	struct cancel_watch watch;
	size_t n = 0;

	solver_init(s);
	cancel_watch(s->job->cancel, &watch, on_cancel, s);
	while (n < MIN_OF(s->plan->sources.n, ARRAY_LEN(fetchers)) &&
	       thread_start(s, &fetchers[n], fetch_thread, s))
		n++;
	if (s->job->request->classic)
		for (size_t i = 0; i < s->plan->stages.n && !s->err.code; i++)
			(void)stage_thread(&s->stages[i]);
	else
		do
			stages_run_parallel(s);
		while (stages_restart(s));
	while (n > 0)
		(void)pthread_join(fetchers[--n], NULL);
	cancel_unwatch(&watch);
	if (s->err.code)
		*e = s->err;
	return s->err.code;
}

void solver_done(struct solver *s)
{
	stages_done(s);
	LIST_EACH (result, &s->forced)
		free(result->key);
	free(s->forced.v);
	solve_shared_free(s->own);
	free(s->sources);
	(void)pthread_cond_destroy(&s->changed);
	(void)pthread_mutex_destroy(&s->lock);
	(void)pthread_mutex_destroy(&s->mounts);
	(void)pthread_mutex_destroy(&s->definitions);
}
