/*
 * Cache keys.
 *
 * A step's key is a digest of its stage's key so far, the step itself, and its inputs. Files from a
 * source always count by their content. Files from a stage count in one of the ways of enum
 * key_kind. A stage's key is a digest of its base and of each step's origin and layers. A step's
 * origin is its key by content, whichever key has found its result. A stage's definition is a
 * digest of its base and of all its steps with their inputs.
 *
 * A step's lineage is a digest of the base image, of the steps up to it, and of the files that they
 * read from sources. It leaves out all results, so it is known without building anything, and it is
 * the same for all runs of the step.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/build/cache.h"
#include "builder/files/files.h"
#include "builder/solve/solver.h"
#include "runtime/image/format/digest.h"

/* Change this if a step would now give another result than it did in an earlier release. */
#define KEY_VERSION "shoal-build-2"

bool step_changes_files(const struct plan_step *step)
{
	return step->run || step->copy || step->mkdir;
}

size_t step_input_count(const struct plan_step *step)
{
	if (step->run)
		return step->run->mounts.n;
	return step->copy ? step->copy->items.n : 0;
}

struct plan_input step_input(const struct plan_step *step, size_t i)
{
	return step->run ? step->run->mounts.v[i].input : step->copy->items.v[i].input;
}

const char *step_metadata(const struct solver *s, const struct plan_step *step)
{
	if (!s->job->request->classic || step_changes_files(step))
		return NULL;
	return step->history ? step->history : step->instruction;
}

/* Adds a string with its terminator, so that neighbouring strings cannot be confused. */
static void add_text(struct digest *d, const char *text)
{
	digest_add(d, str_or_empty(text), strlen(str_or_empty(text)) + 1);
}

static void add_object(struct digest *d, const struct table *t, const void *object)
{
	auto_buf encoded = BUF_INIT(SIZE_MAX / 2); /* the planner limits the size of a step */
	char digest[DIGEST_TEXT_LEN + 1];

	(void)tlv_write(t, object, &encoded);
	digest_of(buf_text(&encoded), encoded.len, digest);
	add_text(d, t->name);
	add_text(d, digest);
}

/*
 * Adds the build's settings that a RUN step can observe, as BuildKit does. Addresses and the names
 * of networks are left out, because they differ between hosts that share a cache.
 */
static void add_run_options(struct digest *d, const struct build_run_options *o,
			    const struct plan_run *run)
{
	const char *network = run->network == PLAN_NETWORK_DEFAULT ? str_or_empty(o->network) : "";
	auto_free char *numbers =
		xasprintf("%" PRId64 " %zu %zu", o->shm_size, o->hosts.n, o->ulimits.n);

	add_text(d, o->hostname);
	add_text(d, strcmp(network, "none") == 0 || strcmp(network, "host") == 0 ? network : "");
	add_text(d, numbers);
	STRS_EACH (host, &o->hosts) {
		auto_free char *name = xstrndup(host, strcspn(host, "="));

		add_text(d, name);
	}
	STRS_EACH (ulimit, &o->ulimits)
		add_text(d, ulimit);
}

/* Adds everything about a step except its inputs. */
static void add_step(struct digest *d, const struct build_request *request,
		     const struct plan_stage *stage, const struct plan_step *step)
{
	char epoch[24] = "";

	if (request->epoch_s)
		(void)snprintf(epoch, sizeof epoch, "%" PRId64, *request->epoch_s);
	add_text(d, KEY_VERSION);
	add_text(d, epoch);
	if (step->run) {
		add_object(d, &plan_run_table, step->run);
		add_text(d, stage->platform);
		add_run_options(d, &request->run, step->run);
	} else if (step->copy) {
		add_object(d, &plan_copy_table, step->copy);
	} else {
		add_object(d, &plan_mkdir_table, step->mkdir);
	}
}

/* Computes the key under which the memo has the digest of what input `i` selects from a tree. */
static void memo_key(const struct plan_step *step, size_t i, const struct build_tree *tree,
		     struct cache_key *ret)
{
	auto_digest *d = digest_new();

	add_text(d, tree->version);
	if (step->copy) {
		struct plan_copy one = *step->copy;

		one.items.v += i;
		one.items.n = 1;
		add_object(d, &plan_copy_table, &one);
	} else {
		add_text(d, step->run->mounts.v[i].source);
	}
	digest_end(d, ret->text);
}

static int content_digest(struct solver *s, const struct plan_step *step, size_t i,
			  struct cache_key *ret, struct err *e)
{
	const struct build_tree *tree;
	struct cache_key memo, content;
	int rc = solver_input_tree(s, step_input(step, i), &tree, e);

	if (rc < 0)
		return rc;
	memo_key(step, i, tree, &memo);
	if (!tree->version || !memo_get(s->shared, memo.text, content.text)) {
		rc = step->copy ? files_digest_item(s->job, step->copy, &step->copy->items.v[i],
						    tree, content.text, e)
				: files_digest_path(s->job, step->run->mounts.v[i].source, tree,
						    content.text, e);
		if (rc < 0)
			return rc;
		if (tree->version)
			memo_put(s->shared, memo.text, content.text);
	}
	*ret = content;
	return 0;
}

bool step_mounts_whole_stage(const struct plan_step *step, size_t i)
{
	const char *source = step->run ? str_or_empty(step->run->mounts.v[i].source) : NULL;

	return source && step_input(step, i).kind == PLAN_STAGE &&
	       source[strspn(source, "/.")] == '\0';
}

/*
 * Adds a step with its inputs, and extends `*lineage` with it. For KEY_DEFINITION, the stages that
 * the step reads must have their definitions.
 */
static int add_step_and_inputs(struct digest *d, const struct solver_stage *stage,
			       const struct plan_step *step, enum key_kind kind,
			       struct cache_key *lineage, struct err *e)
{
	struct solver *s = stage->solver;
	auto_digest *extended = digest_new();
	int rc = 0;

	add_step(d, s->job->request, stage->plan, step);
	add_text(extended, lineage->text);
	if (step->copy) /* without --link, which the solver may drop */
		add_text(extended, step->copy->dest);
	else
		add_step(extended, s->job->request, stage->plan, step);
	for (size_t i = 0; rc == 0 && i < step_input_count(step); i++) {
		struct plan_input input = step_input(step, i);
		struct cache_key files = {0};
		bool from_stage = input.kind == PLAN_STAGE;

		/* A stage's files keep their owners, so they differ from the same files of a
		 * source. */
		add_text(d, from_stage ? "stage" : "");
		if (from_stage && kind == KEY_DEFINITION)
			files = s->stages[input.index].definition;
		else if (from_stage && (kind == KEY_LAYERS || step_mounts_whole_stage(step, i)))
			files = s->stages[input.index].key;
		else if (input.kind != PLAN_NOTHING)
			rc = content_digest(s, step, i, &files, e);
		add_text(d, files.text);
		add_text(extended, from_stage ? "" : files.text);
	}
	digest_end(extended, lineage->text);
	return rc;
}

/* The caller holds `definitions`. */
static bool reads_uncacheable(const struct solver *s, const struct plan_step *step)
{
	for (size_t i = 0; i < step_input_count(step); i++) {
		struct plan_input input = step_input(step, i);

		if (input.kind == PLAN_STAGE && s->stages[input.index].uncacheable)
			return true;
	}
	return false;
}

bool step_reads_uncacheable(struct solver *s, const struct plan_step *step)
{
	bool ret;

	(void)pthread_mutex_lock(&s->definitions);
	ret = reads_uncacheable(s, step);
	(void)pthread_mutex_unlock(&s->definitions);
	return ret;
}

/* Computes the definition of a stage whose base and inputs have theirs. */
static int stage_define(struct solver *s, struct solver_stage *stage, struct err *e)
{
	const struct plan_stage *plan = stage->plan;
	const struct solver_stage *base =
		plan->base.kind == PLAN_STAGE ? &s->stages[plan->base.index] : NULL;
	auto_digest *d = digest_new();

	add_text(d, base ? base->definition.text : plan->image.exported);
	add_text(d, base ? "" : plan->image.origin);
	memcpy(stage->last_lineage.text, base ? base->last_lineage.text : plan->image.exported,
	       sizeof stage->last_lineage.text);
	stage->uncacheable = plan->no_cache || (base ? base->uncacheable : plan->image.forced);
	LIST_EACH (step, &plan->steps) {
		if (step_metadata(s, step))
			add_text(d, step_metadata(s, step));
		if (!step_changes_files(step))
			continue;
		if (add_step_and_inputs(d, stage, step, KEY_DEFINITION, &stage->last_lineage, e) <
		    0) {
			solver_fail(s, step, 0, e);
			return e->code;
		}
		if (step->run)
			strs_add(&stage->run_lineages, stage->last_lineage.text);
		stage->uncacheable |= reads_uncacheable(s, step);
	}
	digest_end(d, stage->definition.text);
	return 0;
}

static void mark_inputs(const struct plan_step *step, bool *needed)
{
	for (size_t i = 0; i < step_input_count(step); i++)
		if (step_input(step, i).kind == PLAN_STAGE)
			needed[step_input(step, i).index] = true;
}

/* Returns for each stage whether the step depends on it through an input. The caller frees it. */
static bool *inputs_closure(const struct solver *s, const struct plan_step *step)
{
	bool *needed = xcalloc(s->plan->stages.n, sizeof *needed);

	mark_inputs(step, needed);
	for (size_t i = s->plan->stages.n; i-- > 0;) {
		const struct plan_stage *stage = s->stages[i].plan;

		if (!needed[i])
			continue;
		if (stage->base.kind == PLAN_STAGE)
			needed[stage->base.index] = true;
		LIST_EACH (other, &stage->steps)
			mark_inputs(other, needed);
	}
	return needed;
}

/* Defines the stages that a step reads, and those that they depend on. */
static int inputs_define(struct solver *s, const struct plan_step *step, struct err *e)
{
	auto_free bool *needed = inputs_closure(s, step);
	int rc = 0;

	(void)pthread_mutex_lock(&s->definitions);
	for (size_t i = 0; rc == 0 && i < s->plan->stages.n; i++)
		if (needed[i] && !s->stages[i].definition.text[0])
			rc = stage_define(s, &s->stages[i], e);
	(void)pthread_mutex_unlock(&s->definitions);
	return rc;
}

void step_input_lineages(struct solver *s, const struct plan_step *step, struct buf *ret)
{
	auto_free bool *needed = inputs_closure(s, step);
	auto_buf all = BUF_INIT((size_t)LIMIT_BUILD_CACHE_LINEAGES * DIGEST_TEXT_LEN);

	for (size_t i = 0; i < s->plan->stages.n; i++) {
		if (!needed[i])
			continue;
		if (s->stages[i].shortcut)
			return;
		STRS_EACH (lineage, &s->stages[i].run_lineages)
			if (buf_adds(&all, lineage) < 0)
				return;
	}
	(void)buf_addf(ret, "\n%s", buf_text(&all));
}

int step_key(const struct solver_stage *stage, const struct plan_step *step, enum key_kind kind,
	     struct solver_step *ret, struct err *e)
{
	struct solver *s = stage->solver;
	auto_digest *d = digest_new();
	int rc = kind == KEY_DEFINITION ? inputs_define(s, step, e) : 0;

	if (rc < 0)
		return rc;
	add_text(d, step->copy && step->copy->link ? "" : stage->key.text);
	ret->lineage = stage->lineage;
	rc = add_step_and_inputs(d, stage, step, kind, &ret->lineage, e);
	if (rc == 0)
		digest_end(d, ret->keys[kind].text);
	return rc;
}

void stage_key_extend(struct solver_stage *stage, const char *origin)
{
	auto_digest *d = digest_new();

	add_text(d, stage->key.text);
	add_text(d, origin);
	add_text(d, stage->state.exported);
	digest_end(d, stage->key.text);
}
