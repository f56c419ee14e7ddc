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

static void sync_start(struct engine *engine);

static void containers_sync_run(struct job *j)
{
	j->status = db_sync(container_of(j, struct sync_job, job)->path, &j->err);
	if (j->status < 0)
		(void)err_wrap(&j->err, "the change was made, but a power loss may undo it");
}

static void containers_sync_done(struct job *j)
{
	struct sync_job *s = container_of(j, struct sync_job, job);
	struct engine *engine = s->engine;

	while (s->waiters) {
		auto_free struct sync_waiter *w = s->waiters;

		s->waiters = w->next;
		w->done(w->arg, j->status, j->status < 0 ? &j->err : NULL);
	}
	free(s);
	engine->containers->syncing = false;
	if (engine->containers->sync_waiters)
		sync_start(engine);
	engine_release(engine);
}

static void sync_start(struct engine *engine)
{
	struct sync_job *s = xcalloc(1, sizeof *s);

	s->job.run = containers_sync_run;
	s->job.done = containers_sync_done;
	s->engine = engine;
	s->path = db_path(engine->containers->db);
	s->waiters = TAKE_PTR(engine->containers->sync_waiters);
	engine->containers->syncing = true;
	engine_hold(engine);
	job_start(engine->config.loop, &s->job);
}

void containers_sync(struct engine *engine, engine_done done, void *arg)
{
	struct sync_waiter *w = xcalloc(1, sizeof *w);

	*w = (struct sync_waiter){
		.done = done, .arg = arg, .next = engine->containers->sync_waiters};
	engine->containers->sync_waiters = w;
	if (!engine->containers->syncing)
		sync_start(engine);
}

bool container_is_durable(const struct container *c)
{
	return !c->task;
}

void engine_container_sync(struct engine *engine, struct container *c, engine_done done, void *arg)
{
	c->live->unsynced = false;
	containers_sync(engine, done, arg);
}
