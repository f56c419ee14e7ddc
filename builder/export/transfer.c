/*
 * Pulls and pushes on behalf of a build. See transfer.h.
 *
 * A transfer blocks the calling thread, so a second thread polls its progress meanwhile.
 */
#include "builder/export/transfer.h"

#include <string.h>

#include "builder/export/local_cache.h"

#define REPORT_MS 100

struct reporter {
	void (*report)(void *arg);
	void *arg;
	struct cancel stop;
	pthread_t thread;
	bool running;
};

static void *reporter_run(void *arg)
{
	struct reporter *r = arg;

	while (cancel_wait(&r->stop, REPORT_MS, NULL) == 0)
		r->report(r->arg);
	return NULL;
}

/* If no thread can be started, there is only the final report. */
static void reporter_start(struct reporter *r, void (*report)(void *arg), void *arg)
{
	*r = (struct reporter){.report = report, .arg = arg};
	cancel_init(&r->stop);
	r->running = pthread_create(&r->thread, NULL, reporter_run, r) == 0;
}

static void reporter_stop(struct reporter *r)
{
	cancel_signal(&r->stop);
	if (r->running)
		(void)pthread_join(r->thread, NULL);
	cancel_done(&r->stop);
	r->report(r->arg);
}

static int login_for(const struct build_job *job, const char *text, struct registry_login *ret,
		     struct err *e)
{
	const struct build_client *client = job->client;
	auto_ref ref = {0};
	int rc = image_ref_parse(text, &ref, e);

	if (rc < 0 || !client->ops->login)
		return rc;
	return client->ops->login(client, ref.domain, job->cancel, ret, e);
}

/* ---- Pulls ---- */

static void pull_interrupt(void *arg)
{
	pull_cancel(arg);
}

int build_pull_open(const struct build_job *job, const char *ref, const char *platform,
		    struct build_pull *ret, struct err *e)
{
	CLEANUP(registry_login_done) struct registry_login login = {0};
	const struct pull_options options = {.platform = platform, .login = &login};
	const struct build_host *host = job->host;
	int rc;

	ret->job = job;
	if (local_cache_is_ref(ref)) {
		ret->local = ref;
		return 0;
	}
	rc = login_for(job, ref, &login, e);
	if (rc == 0)
		rc = pull_new(host->store, host->registry, host->fetcher, ref, &options, &ret->pull,
			      e);
	if (rc == 0)
		cancel_watch(job->cancel, &ret->watch, pull_interrupt, ret->pull);
	return rc;
}

void build_pull_done(struct build_pull *p)
{
	cancel_unwatch(&p->watch);
	pull_free(p->pull);
	*p = (struct build_pull){0};
}

int build_pull_document(struct build_pull *p, struct oci_document *ret, char **ret_config,
			struct err *e)
{
	if (p->local)
		return local_cache_document(p->job, p->local, ret, ret_config, e);
	return pull_document(p->pull, ret, ret_config, e);
}

struct downloads {
	const struct build_pull *pull;
	struct build_vertex *vertex;
	struct build_status *shown; /* for each layer, as last reported */
};

static void downloads_report(void *arg)
{
	const struct downloads *d = arg;
	struct pull_view view;

	pull_poll(d->pull->pull, &view);
	for (size_t i = 0; i < view.n; i++) {
		const struct pull_layer *layer = &view.layers[i];
		struct build_status *s = &d->shown[i];
		int64_t current = layer->phase >= PULL_DOWNLOADED ? s->total : (int64_t)layer->done;

		if (s->completed || layer->phase == PULL_EXISTS ||
		    (current == s->current && layer->phase != PULL_DONE))
			continue;
		s->current = current;
		s->completed = layer->phase == PULL_DONE;
		progress_status(d->pull->job->progress, d->vertex, s);
	}
	pull_view_done(&view);
}

int build_pull_layers(struct build_pull *p, const struct pull_chain *chain,
		      struct build_vertex *vertex, struct err *e)
{
	size_t n = chain->diff_ids->n;
	auto_free struct build_status *shown = xcalloc(n + 1, sizeof *shown);
	struct downloads d = {p, vertex, shown};
	struct reporter reporter;
	int rc;

	if (p->local)
		return local_cache_layers(p->job, p->local, chain, vertex, e);
	for (size_t i = 0; i < n; i++)
		shown[i] = (struct build_status){.name = chain->blobs[i].digest,
						 .total = chain->blobs[i].size};
	reporter_start(&reporter, downloads_report, &d);
	rc = pull_layers(p->pull, chain, e);
	reporter_stop(&reporter);
	/* A client does not end a vertex while one of its statuses is open. */
	for (size_t i = 0; i < n; i++) {
		if (shown[i].started_ns && !shown[i].completed) {
			shown[i].completed = true;
			progress_status(p->job->progress, vertex, &shown[i]);
		}
	}
	return rc;
}

/* ---- Pushes ---- */

struct uploads {
	const struct build_job *job;
	struct push *push;
	struct build_vertex *vertex;
	struct build_status status;
	/* The most that was seen of each layer of the current image, as a push forgets it. */
	unsigned image;
	LIST_OF(struct push_layer) seen;
};

static void uploads_report(void *arg)
{
	struct uploads *u = arg;
	int64_t before = u->status.current;
	struct push_view view;

	push_poll(u->push, &view);
	if (view.image != u->image)
		u->seen.n = 0;
	u->image = view.image;
	for (size_t i = 0; i < view.n; i++) {
		struct push_layer *seen = i < u->seen.n ? &u->seen.v[i] : LIST_ADD(&u->seen);
		uint64_t done =
			view.layers[i].phase == PUSH_DONE ? seen->total : view.layers[i].done;

		if (done <= seen->done)
			continue;
		u->status.current += (int64_t)(done - seen->done);
		seen->done = done;
		seen->total = MAX_OF(seen->total, view.layers[i].total);
	}
	push_view_done(&view);
	if (u->status.current != before)
		progress_status(u->job->progress, u->vertex, &u->status);
}

static void push_interrupt(void *arg)
{
	push_cancel(arg);
}

int build_push(const struct build_job *job, struct outgoing *o, const char *name,
	       struct build_vertex *vertex, struct documents *ret, struct err *e)
{
	CLEANUP(registry_login_done) struct registry_login login = {0};
	auto_free char *label = xasprintf("pushing layers to %s", name);
	struct uploads u = {.job = job, .vertex = vertex, .status.name = label};
	struct cancel_watch watch = {0};
	struct reporter reporter;
	int rc;

	if (local_cache_is_ref(name))
		return local_cache_write(job, o, name, vertex, ret, e);
	rc = login_for(job, name, &login, e);
	if (rc == 0)
		rc = push_new(job->host->store, job->host->registry, name, &login, &u.push, e);
	if (rc < 0)
		return rc;
	cancel_watch(job->cancel, &watch, push_interrupt, u.push);
	progress_status(job->progress, vertex, &u.status);
	reporter_start(&reporter, uploads_report, &u);
	rc = push_run_item(u.push, o, ret, e);
	reporter_stop(&reporter);
	cancel_unwatch(&watch);
	u.status.completed = true;
	progress_status(job->progress, vertex, &u.status);
	free(u.seen.v);
	push_free(u.push);
	if (rc < 0)
		return err_wrap(e, "failed to push %s", name);
	progress_note(job->progress, vertex, "pushing manifest for %s@%s", name,
		      documents_top(ret)->descriptor.digest);
	return 0;
}
