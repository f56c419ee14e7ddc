/*
 * The phases of a build: loading the Dockerfile, planning, and running the stages.
 */
#include <stdio.h>
#include <string.h>

#include "builder/export/base_image.h"
#include "builder/solve/solver.h"

#define INPUT_PREFIX "input:"

void solve_failure_done(struct solve_failure *f)
{
	free(f->filename);
	free(f->text);
	*f = (struct solve_failure){0};
}

/* Resolves the result of another build, as `buildx bake` passes it from one target to the next. */
static int prior_result_resolve(const struct build_job *job, const char *key, const char *platform,
				struct plan_image *ret, struct err *e)
{
	auto_free char *for_platform = xasprintf("%s::%s", key, platform);
	const struct build_prior_result *prior = MAP_GET(&job->request->inputs, for_platform);
	auto_free char *chain = NULL;
	char *origin;
	int rc = 1;

	if (!prior)
		prior = MAP_GET(&job->request->inputs, key);
	if (!prior)
		return err_set(e, -ENOENT, "the client did not send the build input %s", key);
	chain = xstrdup(str_or_empty(prior->chain));
	origin = strchr(chain, '@');
	if (origin)
		*origin++ = '\0';
	if (*chain)
		rc = cache_handle_chain(job->handle, chain, &ret->state, e);
	(void)snprintf(ret->state.origin, sizeof ret->state.origin, "%.*s", DIGEST_TEXT_LEN,
		       str_or_empty(origin));
	ret->state.forced = origin && strstr(origin, BUILD_FORCED_SUFFIX);
	if (rc == 0)
		return err_set(e, -ENOENT,
			       "the result of the target %s is no longer in the build cache; "
			       "build again",
			       key);
	if (rc > 0 && prior->config)
		rc = image_config_read(prior->config, strlen(prior->config), &ret->config, e);
	ret->name = xstrdup(key);
	return MIN_OF(rc, 0);
}

/* Returns the full form of an image reference, or the text itself if it is not a name. */
static char *full_name(const char *text)
{
	auto_ref ref = {0};

	if (image_ref_parse(text, &ref, NULL) < 0)
		return xstrdup(text);
	image_ref_default_tag(&ref);
	return image_ref_text(&ref);
}

static int resolve(void *arg, const char *ref, const char *platform, struct plan_image *ret,
		   struct err *e)
{
	const struct build_job *job = ((const struct solver *)arg)->job;
	bool several = job->request->platforms.n > 1;
	auto_free char *name = NULL;
	struct build_vertex *vertex;
	int rc;

	if (strncmp(ref, INPUT_PREFIX, strlen(INPUT_PREFIX)) == 0)
		return prior_result_resolve(job, ref + strlen(INPUT_PREFIX), platform, ret, e);
	name = full_name(ref);
	vertex = progress_add(job->progress, "[%s%sinternal] load metadata for %s",
			      several ? platform : "", several ? " " : "", name);
	rc = base_image_resolve(job, ref, platform, progress_start(job->progress, vertex),
				&ret->config, &ret->state, &ret->name, e);
	return progress_end(job->progress, vertex, rc, e);
}

static int plan_load(struct solver *s, const struct build_dockerfile *file, struct plan *ret,
		     struct err *e)
{
	struct plan_options options = {
		.filename = file->name,
		.text = file->text,
		.n = file->n,
		.request = s->job->request,
		.resolve = resolve,
		.arg = s,
	};
	int rc = plan_make(&options, ret, &s->failure->lines, e);

	if (rc < 0)
		return rc;
	LIST_EACH (w, &ret->warnings)
		progress_warn(
			s->job->progress, file->vertex,
			&(struct build_warning){w->message, w->lines, file->name, file->text});
	return 0;
}

static int dockerfile_run(struct solver *s, const struct build_dockerfile *file, int64_t **epoch_s,
			  struct build_result *ret, struct err *e)
{
	CLEANUP(plan_done) struct plan plan = {0};
	int rc = plan_load(s, file, &plan, e);

	if (rc == 0)
		rc = remote_cache_open(s->job, &s->remote, e);
	if (rc < 0)
		return rc;
	*epoch_s = TAKE_PTR(plan.epoch_s);
	s->plan = &plan;
	rc = solver_run(s, e);
	cache_handle_steps_done(s->job->handle);
	if (rc == 0)
		rc = solver_result(s, ret, e);
	solver_done(s);
	s->plan = NULL;
	remote_cache_close(s->remote);
	return rc;
}

int solve(const struct build_job *job, int64_t **epoch_s, struct solve_shared *shared,
	  struct build_result *ret, struct solve_failure *ret_failure, struct err *e)
{
	struct solver s = {
		.job = job, .shared = shared, .fetcher = sources_new(job), .failure = ret_failure};
	const struct build_dockerfile *file = NULL;
	int rc = sources_dockerfile(s.fetcher, &file, e);

	if (rc == 0) {
		rc = dockerfile_run(&s, file, epoch_s, ret, e);
		if (rc < 0) {
			ret_failure->filename = xstrdup(file->name);
			ret_failure->text = xstrdup(file->text);
		}
	}
	sources_free(s.fetcher);
	return rc;
}
