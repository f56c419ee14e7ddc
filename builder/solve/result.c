/*
 * Assembling the result of a build from its finished stages.
 *
 * A step that changed no files adds no layer. History entries have the times at which their steps
 * ran, so an image that comes from the cache has the same ID as before.
 */
#include <string.h>

#include "builder/solve/solver.h"

#define NS_PER_S 1000000000LL
#define HISTORY_COMMENT "buildkit.dockerfile.v0"

/* A target stage and the stages that it is based on, the target first. */
struct lineage {
	LIST_OF(const struct solver_stage *) stages;
};

static void lineage_done(struct lineage *l)
{
	free(l->stages.v);
}

static void lineage_find(const struct solver *s, uint32_t target, struct lineage *ret)
{
	for (struct plan_input at = {PLAN_STAGE, target}; at.kind == PLAN_STAGE;
	     at = s->stages[at.index].plan->base)
		*LIST_ADD(&ret->stages) = &s->stages[at.index];
}

/* Adds entries for the layers of a base image whose history does not account for all of them. */
static void history_complete(struct image_config *config)
{
	size_t layers = 0;

	LIST_EACH (entry, &config->history)
		layers += !entry->empty_layer;
	for (; layers < config->rootfs.diff_ids.n; layers++)
		LIST_ADD(&config->history)->created_ns = config->created_ns;
}

static void history_add(const struct build_request *request, const struct solver_stage *stage,
			struct image_config *config)
{
	const struct build_state *below = &stage->from.state;

	for (size_t at = 0; at < stage->plan->steps.n; at++) {
		const struct plan_step *plan = &stage->plan->steps.v[at];
		const struct solver_step *step = &stage->steps[at];
		bool adds_layer = strcmp(step->state.exported, below->exported) != 0;

		below = &step->state;
		/* A cached step, such as COPY --link, may be older than the steps below it. */
		if (!request->epoch_s)
			config->created_ns = MAX_OF(config->created_ns, step->recorded.created_ns);
		if (!plan->history && !adds_layer)
			continue;
		*LIST_ADD(&config->history) = (struct image_history){
			.created_ns = config->created_ns,
			.created_by = xstrdup(plan->history),
			.comment = xstrdup(HISTORY_COMMENT),
			.empty_layer = !adds_layer || request->squash,
		};
	}
}

static int image_squash(const struct solver *s, const struct build_state *base,
			struct build_image *image, struct err *e)
{
	struct build_state full = image->state;

	if (cache_handle_squash(s->job->handle, base, &full, &image->state, e) < 0)
		return e->code;
	*LIST_ADD(&image->config.history) = (struct image_history){
		.created_ns = image->config.created_ns,
		.comment = xasprintf("merge %s to %s", full.exported, base->exported),
		.empty_layer = strcmp(image->state.exported, base->exported) == 0,
	};
	return 0;
}

static int image_assemble(const struct solver *s, uint32_t target, struct build_image *image,
			  struct err *e)
{
	const struct build_request *request = s->job->request;
	const struct solver_stage *stage = &s->stages[target];
	struct image_config *config = &image->config;
	CLEANUP(lineage_done) struct lineage lineage = {0};
	const struct solver_stage *first;

	image->platform =
		xstrdup(stage->plan->requested ? stage->plan->requested : stage->plan->platform);
	image->state = stage->state;
	table_copy(&image_config_table, config, &stage->plan->config);
	history_complete(config);
	if (request->epoch_s)
		config->created_ns = *request->epoch_s * NS_PER_S;
	lineage_find(s, target, &lineage);
	first = lineage.stages.v[lineage.stages.n - 1];
	for (size_t i = lineage.stages.n; i-- > 0;)
		history_add(request, lineage.stages.v[i], config);
	if (request->squash && image_squash(s, &first->from.state, image, e) < 0)
		return e->code;
	memcpy(image->state.origin, stage->key.text, sizeof image->state.origin);
	image->state.forced = stage->forced;
	str_set(&config->rootfs.type, "layers");
	strs_done(&config->rootfs.diff_ids);
	return cache_handle_diff_ids(s->job->handle, &image->state, &config->rootfs.diff_ids, e);
}

static void cache_entries_add(const struct solver_stage *stage, bool final,
			      struct build_result *result)
{
	for (size_t at = 0; at < stage->next; at++) {
		const struct solver_step *step = &stage->steps[at];
		size_t stable = step->keys[KEY_DEFINITION].text[0] ? KEY_DEFINITION : KEY_LAYERS;

		for (size_t kind = 0; kind < KEY_KINDS; kind++) {
			struct build_cache_entry entry = {
				.state = step->recorded, .final = final, .stable = kind == stable};

			memcpy(entry.key, step->keys[kind].text, sizeof entry.key);
			if (entry.key[0])
				*LIST_ADD(&result->cache) = entry;
		}
	}
}

int solver_result(struct solver *s, struct build_result *ret, struct err *e)
{
	size_t n = s->plan->stages.n;
	auto_free bool *final = xcalloc(n, sizeof *final);

	LIST_EACH (target, &s->plan->targets) {
		if (image_assemble(s, *target, LIST_ADD(&ret->images), e) < 0)
			return e->code;
		final[*target] = !s->job->request->squash;
	}
	for (size_t i = n; i-- > 0;)
		if (final[i] && s->stages[i].plan->base.kind == PLAN_STAGE)
			final[s->stages[i].plan->base.index] = true;
	for (size_t i = 0; i < n; i++)
		cache_entries_add(&s->stages[i], final[i], ret);
	return 0;
}

void build_result_done(struct build_result *result)
{
	LIST_EACH (image, &result->images) {
		free(image->platform);
		table_done(&image_config_table, &image->config);
	}
	free(result->images.v);
	free(result->cache.v);
	*result = (struct build_result){0};
}
