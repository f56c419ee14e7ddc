/*
 * Lists a container's filesystem changes, in one walk of its writable layer.
 */
#include "agent/container/files/container_walk.h"
#include "agent/container/mounts/container_init_layer.h"
#include "agent/engine/engine_sizes.h"
#include "base/limits/engine.h"

/*
 * Docker keeps all of these mount points in its init layer. Shoal's runtime creates those that the
 * container lacks in the writable layer, so they must not count as changes.
 */
const char *const container_mount_points[] = {
	"dev",          "dev/console",     "dev/pts", "dev/shm", "etc", "etc/hosts",
	"etc/hostname", "etc/resolv.conf", "proc",    "sys",     NULL};

struct comparison {
	struct walk walk;
	char *id;
	struct buf changes;
	engine_compared done;
	void *arg;
};

static void comparison_end(struct comparison *c)
{
	struct job *j = &c->walk.job;

	if (j->status < 0)
		j->err.code = j->status;
	c->done(c->arg, j->status, &c->changes, j->status < 0 ? &j->err : NULL);
	buf_done(&c->changes);
	free(c->id);
	walk_end(&c->walk);
	free(c);
}

static void compare_run(struct job *j)
{
	struct comparison *c = container_of(j, struct comparison, walk.job);
	auto_free char *init_layer = container_init_layer_ensure(c->walk.engine, &j->err);

	if (!init_layer) {
		j->status = j->err.code;
		return;
	}
	j->status = snapshot_changes(c->walk.engine->images, c->id, container_mount_points,
				     init_layer, LIMIT_CHANGES, &c->changes, &j->err);
}

static void compare_done(struct job *j)
{
	comparison_end(container_of(j, struct comparison, walk.job));
}

static void comparison_turn(struct walk *w)
{
	if (w->engine->closing) {
		w->job.status = err_set(&w->job.err, -ESHUTDOWN, "the daemon is shutting down");
		comparison_end(container_of(w, struct comparison, walk));
		return;
	}
	w->job.run = compare_run;
	w->job.done = compare_done;
	job_start(w->engine->config.loop, &w->job);
}

static void comparison_refused(struct walk *w)
{
	comparison_end(container_of(w, struct comparison, walk));
}

void engine_container_changes(struct engine *engine, const struct container *c,
			      engine_compared done, void *arg)
{
	struct comparison *n = xcalloc(1, sizeof *n);

	n->walk.turn = comparison_turn;
	n->walk.refused = comparison_refused;
	n->id = xstrdup(c->id);
	buf_init(&n->changes, LIMIT_CHANGES_TEXT);
	n->done = done;
	n->arg = arg;
	walk_queue(engine, &n->walk);
}
