/*
 * Delivering the result of a build. See export.h.
 */
#include "builder/export/export.h"

#include "base/limits/build/export.h"
#include "base/parse.h"
#include "builder/export/cache_index.h"
#include "builder/export/local_cache.h"
#include "builder/export/output.h"

static const struct {
	const char *vertex;
	int (*write)(const struct exporting *x, struct err *e);
} writers[] = {
	[OUTPUT_IMAGE] = {"exporting to image", output_image},
	[OUTPUT_OCI] = {"exporting to oci image format", output_layout},
	[OUTPUT_DOCKER] = {"exporting to docker image format", output_layout},
	[OUTPUT_LOCAL] = {"exporting to client directory", output_local},
	[OUTPUT_TAR] = {"exporting to client tarball", output_tar},
};

/* Validates the caches. Returns 1 if one of them is inline, 0 if not, or -errno. */
static int caches_check(const struct build_targets *caches, struct err *e)
{
	bool any_inline = false;

	LIST_EACH (target, &caches->list) {
		auto_cache_export cache = {0};
		int rc = cache_export_read(target, &cache, e);

		if (rc < 0)
			return rc;
		any_inline = any_inline || !cache.ref;
	}
	return any_inline;
}

int export_check(const struct build_exports *exports, struct err *e)
{
	int rc;

	if (exports->outputs.list.n > LIMIT_BUILD_OUTPUTS ||
	    exports->cache_to.list.n > LIMIT_BUILD_OUTPUTS)
		return err_set(e, -E2BIG, "a build can have at most %d outputs, and as many caches",
			       LIMIT_BUILD_OUTPUTS);
	rc = caches_check(&exports->cache_to, e);
	for (size_t i = 0; rc >= 0 && i < exports->outputs.list.n; i++) {
		auto_output output = {0};

		rc = output_read(&exports->outputs.list.v[i], &output, e);
	}
	return rc < 0 ? rc : 0;
}

static bool arg_is_true(const struct build_job *job, const char *name)
{
	const char *text = strmap_get(&job->request->args, name);
	bool value = false;

	return text && bool_parse(text, &value) == 0 && value;
}

static int export_output(struct exporting x, const struct build_target *target, struct err *e)
{
	static const struct build_warning no_epoch = {
		.message = "rewrite-timestamp has no effect, because SOURCE_DATE_EPOCH is not set"};
	struct build_progress *progress = x.job->progress;
	auto_output output = {0};
	int rc = output_read(target, &output, e);

	if (rc == 0)
		rc = cancel_check(x.job->cancel, e);
	if (rc < 0 || output.type == OUTPUT_NONE)
		return rc;
	x.output = &output;
	x.vertex =
		progress_start(progress, progress_add(progress, "%s", writers[output.type].vertex));
	if (output.rewrite_timestamp && !x.job->request->epoch_s)
		progress_warn(progress, x.vertex, &no_epoch);
	return progress_end(progress, x.vertex, writers[output.type].write(&x, e), e);
}

static int export_cache(const struct exporting *x, const struct build_target *target, struct err *e)
{
	auto_cache_export cache = {0};
	int rc = cache_export_read(target, &cache, e);

	if (rc == 0 && cache.local)
		return cache_export_local(x->job, x->result, &cache, x->response, e);
	return rc == 0 && cache.ref ? cache_export_registry(x->job, x->result, &cache, e) : rc;
}

int export_result(const struct build_job *job, const struct build_result *result,
		  const struct build_exports *exports, struct strmap *ret, struct err *e)
{
	int rc = caches_check(&exports->cache_to, e);
	struct exporting x = {
		.job = job,
		.result = result,
		.indexed = result->images.n > 1 || arg_is_true(job, "BUILDKIT_MULTI_PLATFORM"),
		.inline_cache = rc > 0 || arg_is_true(job, "BUILDKIT_INLINE_CACHE"),
		.response = ret,
	};

	for (; rc >= 0 && x.position < exports->outputs.list.n; x.position++)
		rc = export_output(x, &exports->outputs.list.v[x.position], e);
	for (size_t i = 0; rc >= 0 && i < exports->cache_to.list.n; i++)
		rc = export_cache(&x, &exports->cache_to.list.v[i], e);
	return rc < 0 ? rc : 0;
}
