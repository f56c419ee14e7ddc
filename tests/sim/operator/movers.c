/*
 * The real mover on each host, with a model of its threads, its file and its part of the session.
 */
#include <errno.h>
#include <string.h>

#include "agent/mover/actions.h"
#include "agent/mover/mover.h"
#include "base/str.h"
#include "manager/rules/volume_orders.h"
#include "sim/operator/data.h"
#include "sim/operator/flaws.h"

#define ROOT "/simulated/" /* the data root of host N is ROOT N */
#define LATENCY_US (20 * SIM_MS)

struct site *site_of(const struct host *h)
{
	static struct site sites[HOSTS];

	return &sites[h - history.hosts];
}

struct host *engine_host(const struct engine *engine)
{
	return container_of(engine->config.loop, struct host, loop);
}

/* ---- Threads ---- */

struct thread {
	struct host *host;
	struct job *job;
};

static void thread_done(void *arg)
{
	auto_free struct thread *t = arg;

	t->job->done(t->job);
}

static void thread_run(void *arg)
{
	struct thread *t = arg;

	t->job->run(t->job);
	(void)host_after(t->host, random_in(1, LATENCY_US), thread_done, t);
}

void __wrap_engine_job_start(struct engine *engine, struct job *j, enum job_run_mode mode);
void __wrap_engine_job_start(struct engine *engine, struct job *j, enum job_run_mode mode)
{
	const struct thread t = {engine_host(engine), j};

	(void)host_after(t.host, random_in(1, chance(5) ? SECOND : LATENCY_US), thread_run,
			 xmemdup(&t, sizeof t));
}

void __wrap_engine_hold(struct engine *engine);
void __wrap_engine_hold(struct engine *engine)
{
}

void __wrap_engine_release(struct engine *engine);
void __wrap_engine_release(struct engine *engine)
{
}

/* ---- The file of orders ---- */

/* Returns NULL for a path of the real host. */
static struct site *site_at(const char *path)
{
	return str_has_prefix(path, ROOT) ? site_of(&history.hosts[path[strlen(ROOT)] - '0'])
					  : NULL;
}

int __real_access(const char *path, int mode);
int __wrap_access(const char *path, int mode);
int __wrap_access(const char *path, int mode)
{
	if (!site_at(path))
		return __real_access(path, mode);
	errno = ENOENT;
	return site_at(path)->orders_file.p ? 0 : -1;
}

int __real_file_read_at(int dirfd, const char *path, struct buf *ret);
int __wrap_file_read_at(int dirfd, const char *path, struct buf *ret);
int __wrap_file_read_at(int dirfd, const char *path, struct buf *ret)
{
	const struct site *site = site_at(path);

	if (!site)
		return __real_file_read_at(dirfd, path, ret);
	return buf_add(ret, site->orders_file.p, site->orders_file.n);
}

int __wrap_dir_make(const char *path, mode_t mode, struct err *e);
int __wrap_dir_make(const char *path, mode_t mode, struct err *e)
{
	return 0;
}

int __wrap_file_write_atomic(int dirfd, const char *path, const void *p, size_t n, mode_t mode);
int __wrap_file_write_atomic(int dirfd, const char *path, const void *p, size_t n, mode_t mode)
{
	struct site *site = site_at(path);

	if (site->disk_full)
		return -ENOSPC;
	free(site->orders_file.p);
	site->orders_file = (struct bytes){xmemdup(p, n), n};
	return 0;
}

/* ---- The session ---- */

static void results_send(void *arg)
{
	struct host *h = arg;
	struct control_request r = {.op = CONTROL_VOLUME_RESULTS,
				    .id = h->id,
				    .results = TAKE_PTR(site_of(h)->results)};

	for (unsigned n = chance(10) ? 2 : 1; n && h->connected; n--)
		request_post(table_dup(&control_request_table, &r));
	table_free(&volume_results_table, r.results);
}

static void on_results(void *arg, const struct volume_results *results)
{
	struct host *h = arg;
	struct site *site = site_of(h);

	if (!h->connected)
		return;
	if (!site->results)
		(void)host_after(h, random_in(1, chance(10) ? SECOND : LATENCY_US), results_send,
				 h);
	table_free(&volume_results_table, site->results);
	site->results = table_dup(&volume_results_table, results);
}

static void on_expected(void *arg, bool expected)
{
}

void mover_start(struct host *h)
{
	struct site *site = site_of(h);

	site->engine = xcalloc(1, sizeof *site->engine);
	site->engine->config.loop = &h->loop;
	site->engine->config.data_root = xasprintf(ROOT "%u", h->node.place);
	site->actions = NULL;
	site->results = NULL;
	site->earlier = NULL;
	site->started_at = site->granted_at = history.sim.now;
	mover_open(site->engine);
	engine_mover_attach(site->engine, &(struct engine_mover_link){.hub = (struct stream_hub *)h,
								      .node = h->id,
								      .arg = h,
								      .report = on_results,
								      .expected = on_expected});
}

void mover_connected(struct host *h)
{
	struct site *site = site_of(h);

	if (!history.protects)
		return;
	site->orders_due = true;
	if (flaw != FLAW_RESULTS_ONCE)
		engine_mover_report(site->engine);
}

void mover_orders_send(struct host *h)
{
	struct site *site = site_of(h);
	struct volume_orders orders = {0};

	if (!site->orders_due)
		return;
	site->orders_due = false;
	volume_orders_derive(leader_store(), h->id, &orders);
	engine_mover_orders(site->engine, &orders);
	if (site->earlier && chance(20))
		engine_mover_orders(site->engine, site->earlier);
	if (!site->earlier || chance(20)) {
		table_free(&volume_orders_table, site->earlier);
		site->earlier = table_dup(&volume_orders_table, &orders);
	}
	table_done(&volume_orders_table, &orders);
}

static void orders_schedule(void *arg, const char *node)
{
	struct host *h = host_find(node);

	site_of(h)->orders_due = true;
	if (h->connected)
		assignments_schedule(h);
}

/* Chooses the hosts as the dispatcher does. */
void movers_object_changed(const struct object *old, const struct object *cur)
{
	if ((cur ? cur : old)->kind == KIND_SERVICE) {
		EACH_HOST (h)
			orders_schedule(NULL, h->id);
		return;
	}
	if (old)
		slot_data_nodes((const struct slot_data *)old, orders_schedule, NULL);
	if (cur)
		slot_data_nodes((const struct slot_data *)cur, orders_schedule, NULL);
}
