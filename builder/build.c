/*
 * One build: validating its request, and owning what its modules share. See builder.h.
 */
#include <string.h>

#include "base/limits/build/build.h"
#include "builder/builder_impl.h"
#include "builder/export/relax.h"
#include "builder/solve/solve.h"
#include "runtime/image/format/platform.h"

struct build {
	struct builder *builder;
	struct build_request request;
	struct build_progress progress;
	struct cancel cancel;
	struct cancel_watch client_gone, daemon_stops;
	struct build_job job;
	struct build_result result;
	struct solve_failure failure;
};

/* Validates the platforms, gives them their usual form and drops repeated ones. */
static int platforms_normalize(struct strs *platforms, struct err *e)
{
	CLEANUP(strs_done) struct strs given = *platforms;

	*platforms = (struct strs){0};
	if (given.n > LIMIT_BUILD_PLATFORMS)
		return err_set(e, -EINVAL,
			       "cannot build for %zu platforms at once: the limit is %d", given.n,
			       LIMIT_BUILD_PLATFORMS);
	STRS_EACH (text, &given) {
		struct image_platform platform = {0};
		auto_free char *usual = NULL;

		if (image_platform_read(text, &platform, e) < 0)
			return e->code;
		usual = image_platform_text(&platform);
		table_done(&image_platform_table, &platform);
		if (!strs_has(platforms, usual))
			strs_add(platforms, usual);
	}
	return 0;
}

int build_new(struct builder *builder, const struct build_options *options, struct build **ret,
	      struct err *e)
{
	struct build *b = xcalloc(1, sizeof *b);
	int rc;

	b->builder = builder;
	b->request = *options->request;
	*options->request = (struct build_request){0};
	progress_init(&b->progress, &options->sink);
	cancel_init(&b->cancel);
	cancel_forward(options->cancel, &b->client_gone, &b->cancel);
	cancel_forward(&builder->stopping, &b->daemon_stops, &b->cancel);
	b->job = (struct build_job){
		.request = &b->request,
		.client = options->client,
		.host = builder->host,
		.progress = &b->progress,
		.cancel = &b->cancel,
	};
	rc = platforms_normalize(&b->request.platforms, e);
	if (rc == 0)
		rc = cache_handle_open(builder->cache, &b->job.handle, e);
	if (rc < 0) {
		build_free(b);
		return rc;
	}
	*ret = b;
	return 0;
}

void build_free(struct build *b)
{
	if (!b)
		return;
	build_result_done(&b->result);
	solve_failure_done(&b->failure);
	if (b->job.handle)
		cache_handle_close(b->job.handle);
	cancel_unwatch(&b->client_gone);
	cancel_unwatch(&b->daemon_stops);
	cancel_done(&b->cancel);
	progress_done(&b->progress);
	table_done(&build_request_table, &b->request);
	free(b);
}

/* Counts a failure, and explains a cancellation that the daemon caused. Returns the code. */
static int failure_annotate(struct build *b, int rc, struct err *e)
{
	struct build_counters *counters = &b->builder->counters;

	if (rc == -ECANCELED)
		counters->cancelled++;
	else if (rc == -EINVAL && b->failure.lines.first && !b->failure.exit_code)
		counters->invalid++;
	else if (rc < 0)
		counters->failed++;
	if (rc == -ECANCELED && cancel_is_signaled(&b->builder->stopping))
		return err_set(e, -ESHUTDOWN,
			       "the build was cancelled because the daemon is shutting down; build "
			       "again when it is back");
	return rc;
}

/* Reports and removes the request's warnings. Clients show only those that have a vertex. */
static void warnings_report(struct build *b)
{
	struct build_vertex *v;

	if (b->request.warnings.n == 0)
		return;
	v = progress_start(&b->progress,
			   progress_add(&b->progress, "[internal] check build options"));
	STRS_EACH (message, &b->request.warnings)
		progress_warn(&b->progress, v, &(struct build_warning){.message = message});
	(void)progress_end(&b->progress, v, 0, NULL);
	strs_done(&b->request.warnings);
}

int build_solve(struct build *b, const struct build_result **ret, struct err *e)
{
	int rc;

	relax_insecure(b->job.host->registry, &b->request.cache_from, &b->request.warnings);
	warnings_report(b);
	b->builder->counters.started++;
	rc = solve(&b->job, &b->request.epoch_s, b->builder->shared, &b->result, &b->failure, e);
	if (rc == 0)
		*ret = &b->result;
	return failure_annotate(b, rc, e);
}

int build_export(struct build *b, const struct build_exports *exports, struct strmap *ret,
		 struct err *e)
{
	relax_insecure(b->job.host->registry, &exports->outputs, &b->request.warnings);
	relax_insecure(b->job.host->registry, &exports->cache_to, &b->request.warnings);
	warnings_report(b);
	return failure_annotate(b, export_result(&b->job, &b->result, exports, ret, e), e);
}

struct build_failure build_failure(const struct build *b)
{
	const struct solve_failure *f = &b->failure;

	return (struct build_failure){f->filename, f->text, f->lines, f->exit_code};
}
