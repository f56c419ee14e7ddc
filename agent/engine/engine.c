/*
 * Deferred calls and the engine's reference count.
 *
 * Every module uses these to call back from the event loop and to delay shutdown until its work has
 * finished. agent/host.c opens and closes the engine.
 */
#include "agent/engine/engine_defaults.h"
#include "agent/engine/engine_impl.h"
#include "agent/engine/engine_parts.h"

/* Runs the deferred calls. Those that they defer in turn wait for the next loop iteration. */
static void on_wake(uv_async_t *wake)
{
	struct engine *e = wake->data;
	struct deferred *d = e->deferred;

	e->deferred = NULL;
	e->deferred_end = &e->deferred;
	while (d) {
		struct deferred *next = d->next;

		d->run(d);
		d = next;
	}
}

int engine_defer_open(struct engine *e, struct err *err)
{
	int rc = uv_async_init(e->config.loop, &e->wake, on_wake);

	e->wake.data = e;
	return rc < 0 ? err_code(err, rc, "cannot create the event loop's wakeup handle") : 0;
}

void engine_defer(struct engine *e, struct deferred *d)
{
	d->next = NULL;
	*e->deferred_end = d;
	e->deferred_end = &d->next;
	(void)uv_async_send(&e->wake);
}

void engine_hold(struct engine *e)
{
	e->holds++;
}

void engine_release(struct engine *e)
{
	if (--e->holds == 0 && e->closing)
		e->idle(e);
}

uv_loop_t *engine_loop(struct engine *e)
{
	return e->config.loop;
}

struct engine_counters *engine_counters(struct engine *e)
{
	return &e->counters;
}

struct networks *engine_networks_of(struct engine *e)
{
	return e->networks;
}

void engine_networks_set(struct engine *e, struct networks *nets)
{
	e->networks = nets;
}

const struct host_defaults *engine_defaults(const struct engine *e)
{
	static const struct host_defaults none;

	return e->config.defaults ? e->config.defaults : &none;
}

const struct engine_config *engine_config_of(struct engine *e)
{
	return &e->config;
}

void engine_job_start(struct engine *e, struct job *j, enum job_run_mode mode)
{
	j->mode = mode;
	j->queue = &e->long_jobs;
	job_start(e->config.loop, j);
}

void engine_mount_job_start(struct engine *e, struct job *j, const char *key)
{
	job_start_mount(e->config.loop, &e->mount_jobs, key, j);
}

struct engine_work {
	struct job job;
	void (*run)(void *arg), (*done)(void *arg);
	void *arg;
};

static void engine_work_run(struct job *j)
{
	const struct engine_work *w = container_of(j, struct engine_work, job);

	w->run(w->arg);
}

static void engine_work_done(struct job *j)
{
	auto_free struct engine_work *w = container_of(j, struct engine_work, job);

	w->done(w->arg);
}

void engine_work(struct engine *e, void (*run)(void *arg), void (*done)(void *arg), void *arg)
{
	struct engine_work *w = xcalloc(1, sizeof *w);

	*w = (struct engine_work){.job = {.run = engine_work_run, .done = engine_work_done},
				  .run = run,
				  .done = done,
				  .arg = arg};
	engine_job_start(e, &w->job, JOB_POOL);
}
