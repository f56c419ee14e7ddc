/*
 * Pausing and unpausing, through the cgroup freezer.
 *
 * The freezer is the only record of whether a container is paused, so a restarted daemon reads it.
 * A terminating signal is followed by a thaw, even during a freeze, because with cgroup v1 frozen
 * processes receive no signals, not even SIGKILL.
 */
#include <dirent.h>
#include <string.h>
#include <unistd.h>

#include "agent/container/container_run.h"
#include "agent/container/health/container_health.h"
#include "agent/container/spec/container_spec.h"
#include "agent/container/state/container_paths.h"
#include "base/log.h"
#include "runtime/container/cgroup/cgroup.h"

#define SETTLE_MS 5000 /* how long a container's processes may take to freeze or thaw */

struct freeze {
	struct op op;
	struct job job;
	bool frozen;
	char *group;
};

/* A thaw that bypasses the operation queue. The container may be gone when it completes. */
struct thaw {
	struct job job;
	struct engine *engine;
	char *id, *group;
	char *mark;       /* marker file of the commit that froze it, or NULL */
	engine_done done; /* may be NULL */
	void *arg;
};

static int freeze_set(const char *group, bool frozen, struct err *e)
{
	struct cgroup g;
	int rc = cgroup_open(CGROUP_ROOT, group, &g, e);

	if (rc < 0) /* a container that has exited has no cgroup */
		return rc == -ENOENT ? err_set(e, -ESRCH, "it is not running") : rc;
	rc = cgroup_pause(&g, frozen, SETTLE_MS, e);
	if (rc < 0 && !cgroup_populated(&g)) /* its shim is removing the cgroup */
		rc = err_set(e, -ESRCH, "it is not running");
	cgroup_done(&g);
	return rc;
}

static void settled(struct container_live *l, bool frozen)
{
	struct container *c = l->c;

	if (c->status != CONTAINER_RUNNING || c->paused == frozen)
		return;
	c->paused = frozen;
	if (frozen)
		health_stop(l);
	else
		health_start(l, false);
	container_event(l, frozen ? "pause" : "unpause", NULL, NULL);
}

/* ---- Thawing outside the operation queue ---- */

static void thaw_run(struct job *j)
{
	struct thaw *t = container_of(j, struct thaw, job);

	j->status = freeze_set(t->group, false, &j->err);
	if (t->mark && (j->status == 0 || j->status == -ESRCH))
		(void)unlink(t->mark);
}

static void thaw_done(struct job *j)
{
	struct thaw *t = container_of(j, struct thaw, job);
	struct engine *engine = t->engine;
	struct container *c;

	if (engine_container_find(engine, t->id, &c, NULL) == 0) {
		if (c->live->freezer == FREEZER_THAWING)
			c->live->freezer = FREEZER_IDLE;
		if (j->status == 0)
			settled(c->live, false);
		else if (j->status != -ESRCH && c->paused)
			log_error("cannot unpause container %s %s: %s", t->id,
				  t->mark ? "after its commit" : "in order to stop it",
				  err_text(&j->err));
	}
	if (t->done)
		t->done(t->arg, j->status, j->status < 0 ? &j->err : NULL);
	free(t->id);
	free(t->group);
	free(t->mark);
	free(t);
	engine_release(engine);
}

static void thaw_start(struct container_live *l, const char *mark, engine_done done, void *arg)
{
	struct engine *engine = l->engine;
	struct thaw *t = xcalloc(1, sizeof *t);

	t->engine = engine;
	t->id = xstrdup(l->c->id);
	t->group = container_group(l);
	t->mark = xstrdup(mark);
	t->done = done;
	t->arg = arg;
	t->job.run = thaw_run;
	t->job.done = thaw_done;
	if (l->freezer == FREEZER_IDLE)
		l->freezer = FREEZER_THAWING;
	engine_hold(engine);
	job_start(engine->config.loop, &t->job);
}

void container_thaw(struct container_live *l)
{
	if (l->freezer == FREEZER_FREEZING)
		l->freezer = FREEZER_THAW_DUE;
	else if (l->freezer == FREEZER_IDLE && l->c->paused)
		thaw_start(l, NULL, NULL, NULL);
}

void container_thaw_committed(struct container_live *l, const char *mark, engine_done done,
			      void *arg)
{
	thaw_start(l, mark, done, arg);
}

/* Returns whether `dir` holds commit markers, and deletes them if `remove` is set. */
static bool marks_find(const char *dir, bool remove)
{
	DIR *d = opendir(dir);
	struct dirent *entry;
	bool found = false;

	while (d && (entry = readdir(d))) {
		if (strncmp(entry->d_name, COMMIT_MARK, strlen(COMMIT_MARK)) != 0)
			continue;
		found = true;
		if (remove)
			(void)unlinkat(dirfd(d), entry->d_name, 0);
	}
	if (d)
		(void)closedir(d);
	return found;
}

void container_thaw_left(const char *dir, const char *group)
{
	struct err err = ERR_INIT;
	int rc;

	if (!marks_find(dir, false))
		return;
	rc = freeze_set(group, false, &err);
	if (rc == 0 || rc == -ESRCH)
		(void)marks_find(dir, true);
	else
		log_error("the container in %s is still paused after an interrupted commit: %s; "
			  "unpause it manually",
			  dir, err_text(&err));
}

/* ---- The operation ---- */

static void freeze_free(struct op *op)
{
	free(container_of(op, struct freeze, op)->group);
}

static void freeze_run(struct job *j)
{
	struct freeze *f = container_of(j, struct freeze, job);

	j->status = freeze_set(f->group, f->frozen, &j->err);
}

static void freeze_done(struct job *j)
{
	struct freeze *f = container_of(j, struct freeze, job);
	struct container_live *l = f->op.live;
	bool thaw_due = l->freezer == FREEZER_THAW_DUE;

	if (f->frozen)
		l->freezer = FREEZER_IDLE;
	if (j->status == 0)
		settled(l, f->frozen);
	else
		err_wrap(&j->err, "Cannot %s container %s", f->frozen ? "pause" : "unpause",
			 l->c->id);
	if (thaw_due)
		container_thaw(l);
	op_end(&f->op, j->status, &j->err);
}

static int freeze_check(const struct container_live *l, bool frozen, struct err *e)
{
	const struct container *c = l->c;

	if (!frozen && !c->paused)
		return err_set(e, -EBUSY, "Container %s is not paused", c->id);
	if (container_check_runs(c, e) < 0)
		return e->code;
	if (c->phase != PHASE_RUNNING)
		return err_set(e, -ESRCH, "container %s is not running", c->id);
	if (frozen && c->paused)
		return err_set(e, -EBUSY, "Container %s is already paused", c->id);
	if (frozen && l->freezer == FREEZER_THAWING) /* the thaw of its last run would undo this */
		return err_set(e, -EBUSY, "Container %s is being unpaused: try again", c->id);
	return 0;
}

static void freeze_op(struct op *op)
{
	struct freeze *f = container_of(op, struct freeze, op);
	struct container_live *l = op->live;
	struct engine *engine = l->engine;
	struct err err;

	if (freeze_check(l, f->frozen, &err) < 0) {
		op_end(op, err.code, &err);
		return;
	}
	f->group = container_group(l);
	f->job.run = freeze_run;
	f->job.done = freeze_done;
	if (f->frozen)
		l->freezer = FREEZER_FREEZING;
	/* A process that waits for a mount delays the freeze. */
	container_job_start_alone(engine, l->c, &f->job);
}

void engine_container_pause(struct engine *engine, struct container *c, bool frozen,
			    engine_done done, void *arg)
{
	struct freeze *f = xcalloc(1, sizeof *f);

	f->op.run = freeze_op;
	f->op.free = freeze_free;
	f->frozen = frozen;
	op_queue(c->live, &f->op, done, arg);
}
