/*
 * Making containers.db durable without blocking the event loop.
 *
 * Commits happen on the loop and are not synced. Callers that need durability wait for an fsync on
 * the thread pool. One fsync runs at a time and serves everyone who asked before it began (group
 * commit).
 */
#include "agent/container/state/container_live.h"

struct sync_waiter {
	engine_done done;
	void *arg;
	struct sync_waiter *next;
};

struct sync_job {
	struct job job;
	struct engine *engine;
	/* Borrowed from the database, which stays open while the engine is held. */
	const char *path;
	struct sync_waiter *waiters;
};

static void sync_start(struct engine *e);

static void containers_sync_run(struct job *j)
{
	j->status = db_sync(container_of(j, struct sync_job, job)->path, &j->err);
}

static void containers_sync_done(struct job *j)
{
	struct sync_job *s = container_of(j, struct sync_job, job);
	struct engine *e = s->engine;

	while (s->waiters) {
		auto_free struct sync_waiter *w = s->waiters;

		s->waiters = w->next;
		w->done(w->arg, j->status, j->status < 0 ? &j->err : NULL);
	}
	free(s);
	e->containers->syncing = false;
	if (e->containers->sync_waiters)
		sync_start(e);
	engine_release(e);
}

static void sync_start(struct engine *e)
{
	struct sync_job *s = xcalloc(1, sizeof *s);

	s->job.run = containers_sync_run;
	s->job.done = containers_sync_done;
	s->engine = e;
	s->path = db_path(e->containers->db);
	s->waiters = TAKE_PTR(e->containers->sync_waiters);
	e->containers->syncing = true;
	engine_hold(e);
	job_start(e->config.loop, &s->job);
}

void containers_sync(struct engine *e, engine_done done, void *arg)
{
	struct sync_waiter *w = xcalloc(1, sizeof *w);

	*w = (struct sync_waiter){.done = done, .arg = arg, .next = e->containers->sync_waiters};
	e->containers->sync_waiters = w;
	if (!e->containers->syncing)
		sync_start(e);
}

bool container_is_durable(const struct container *c)
{
	return !c->task;
}

void engine_container_sync(struct engine *e, struct container *c, engine_done done, void *arg)
{
	c->live->unsynced = false;
	containers_sync(e, done, arg);
}
