/*
 * Counts what the store does not keep: each service's failed tasks, and how long tasks took to
 * start.
 *
 * Only the leader counts, so that a manager that replays its log counts nothing twice. A new leader
 * starts at 0, which Prometheus treats as a counter reset.
 */
#include <stdio.h>

#include "api/metrics/metrics_impl.h"
#include "base/hash.h"
#include "base/limits/ids.h"
#include "base/mem.h"

struct service_failures {
	char service[ID_CLUSTER_LEN + 1];
	uint64_t n;
	UT_hash_handle hh;
};

static struct service_failures *failures_find(const struct api_metrics *m, const char *service)
{
	struct service_failures *f;

	HASH_FIND_STR(m->failures, service, f);
	return f;
}

uint64_t service_failures(const struct api_metrics *m, const char *service)
{
	const struct service_failures *f = failures_find(m, service);

	return f ? f->n : 0;
}

static void failures_drop(struct api_metrics *m, struct service_failures *f)
{
	HASH_DEL(m->failures, f); /* NOLINT(clang-analyzer-unix.Malloc): not freed yet */
	free(f);
}

static bool task_has_failed(const struct task *t)
{
	return t && task_has_finished(t) && t->status.state != TASK_COMPLETE;
}

static void failure_count(struct api_metrics *m, const char *service)
{
	struct service_failures *f = failures_find(m, service);

	if (!store_service(manager_store(m->manager), service))
		return;
	if (!f) {
		f = xcalloc(1, sizeof *f);
		(void)snprintf(f->service, sizeof f->service, "%s", service);
		HASH_ADD_STR(m->failures, service, f);
	}
	f->n++;
}

static void events_on_changed(void *arg, const struct object *old, const struct object *cur)
{
	const struct task *before = (const struct task *)old, *t = (const struct task *)cur;
	struct api_metrics *m = arg;
	struct service_failures *f;

	if (!cur && old->kind == KIND_SERVICE && (f = failures_find(m, old->id)))
		failures_drop(m, f);
	if (!cur || cur->kind != KIND_TASK || !manager_is_leading(m->manager))
		return;
	if (task_has_failed(t) && !task_has_failed(before))
		failure_count(m, t->service);
	if (before && before->status.state < TASK_RUNNING && t->status.state == TASK_RUNNING)
		histogram_add(&m->scheduling_delays,
			      MAX_OF(cur->updated - cur->created, (int64_t)0));
}

static void events_on_applied(void *arg, uint64_t version, bool swapped)
{
	struct api_metrics *m = arg;

	while (swapped && m->failures)
		failures_drop(m, m->failures);
}

void api_metrics_manager(struct api_metrics *m, struct manager *manager)
{
	if (!m || m->manager == manager)
		return;
	if (m->manager)
		store_watch_remove(manager_store(m->manager), &m->watch);
	events_on_applied(m, 0, true);
	m->manager = manager;
	m->watch = (struct store_watch){
		.changed = events_on_changed, .applied = events_on_applied, .arg = m};
	if (manager)
		store_watch_add(manager_store(manager), &m->watch);
}
