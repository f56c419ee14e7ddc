/*
 * Removes a container and the resources that only it uses.
 */
#include <fcntl.h>
#include <signal.h>
#include <string.h>

#include "agent/container/container_run.h"
#include "agent/container/exec/exec_live.h"
#include "agent/container/logs/archive.h"
#include "agent/container/logs/archive_files.h"
#include "agent/container/logs/container_log.h"
#include "agent/container/mounts/container_view.h"
#include "agent/container/mounts/container_volumes.h"
#include "agent/container/spec/container_spec.h"
#include "agent/container/state/container_paths.h"
#include "agent/container/usage/container_usage.h"
#include "agent/volume/volume_baseline.h"
#include "agent/volume/volume_claims.h"
#include "agent/volume/volume_local.h"
#include "agent/volume/volumes.h"
#include "base/file.h"
#include "base/log.h"
#include "runtime/image/snapshot/snapshot.h"

struct removal {
	struct op op;
	struct job job;
	bool force, volumes;
	char *id, *dir;
	char *log_name;      /* in the archive, or NULL if the log is to be deleted */
	int crash;           /* for archive_put() */
	int64_t archived;    /* the result of archive_put() */
	const char *db_path; /* to be synced first, or NULL; borrowed */
	struct strs claimed; /* names of the volumes claimed for removal */
	struct strs
		unnamed; /* likewise, of a slot's volumes, which go only if they are unchanged */
	struct strs unchanged; /* those of them that it has removed */
};

static void removal_free(struct op *op)
{
	struct removal *r = container_of(op, struct removal, op);

	op->live->forced_removals -= r->force;
	free(r->id);
	free(r->dir);
	free(r->log_name);
	STRS_EACH (name, &r->claimed)
		volume_claims_removed(op->live->engine->volumes, name);
	strs_done(&r->claimed);
	STRS_EACH (name, &r->unnamed)
		volume_claims_removed(op->live->engine->volumes, name);
	strs_done(&r->unnamed);
	strs_done(&r->unchanged);
}

/* A log that cannot be archived is deleted, because the removal must free its space. */
static int removal_remove_dir(struct removal *r, struct err *e)
{
	auto_free char *root = r->log_name ? archive_root(r->op.live->engine) : NULL;

	if (root)
		r->archived = archive_put(root, r->log_name, r->dir, r->crash);
	if (r->archived < 0)
		log_warn("cannot move the log of container %s to %s, so it is deleted: %s", r->id,
			 root, strerror((int)-r->archived));
	return r->archived > 0 ? 0 : dir_remove(AT_FDCWD, r->dir, e);
}

/* A failure leaves an unchanged volume, which the slot's next task replaces. */
static void removal_remove_unchanged(struct removal *r, const char *name)
{
	auto_free char *root = xasprintf("%s/volumes", r->op.live->engine->config.data_root);
	auto_free char *dir = xasprintf("%s/%s", root, name);
	struct err err = ERR_INIT;

	if (volume_content_check(dir, 0, NULL, &err) == VOLUME_UNCHANGED &&
	    volume_remove(root, name, &err) == 0)
		strs_add(&r->unchanged, name);
	else if (err.code)
		log_warn("removing container %s: %s", r->id, err_text(&err));
}

static void removal_remove(struct job *j)
{
	struct removal *r = container_of(j, struct removal, job);
	struct image_store *images = r->op.live->engine->images;
	struct err err = ERR_INIT;

	/*
	 * The record says "removing". Once that is durable, the next daemon finishes a removal that
	 * power loss interrupted. A failed sync must not keep users from freeing disk space.
	 */
	if (r->db_path && db_sync(r->db_path, &err) < 0)
		log_warn("removing container %s: %s", r->id, err_text(&err));
	j->status = snapshot_remove(images, r->id, &j->err);
	if (j->status == 0)
		j->status = removal_remove_dir(r, &j->err);
	if (j->status == 0)
		j->status =
			container_volumes_remove(r->op.live->engine, r->id, &r->claimed, &j->err);
	for (size_t i = 0; j->status == 0 && i < r->unnamed.n; i++)
		removal_remove_unchanged(r, r->unnamed.v[i]);
}

static void removal_done(struct job *j)
{
	struct removal *r = container_of(j, struct removal, job);
	struct container_live *l = r->op.live;

	if (r->archived > 0)
		archive_added(l->engine, r->log_name, r->archived);
	if (j->status < 0) {
		container_phase_apply(l->c, PHASE_ON_FAILED);
		container_save(l);
		op_end(&r->op, j->status, &j->err);
		return;
	}
	container_forget(l);
	live_hide(l);
	container_event(l, "destroy", NULL, NULL);
	LIST_EACH (m, &l->c->mounts)
		if (m->name && (strs_has(&r->claimed, m->name) || strs_has(&r->unchanged, m->name)))
			volume_event_emit(l->engine, m->name, m->driver, "destroy", NULL);
	waits_wake(l, WAIT_REMOVED);
	waits_drop(l);
	attaches_leave(&l->attaches);
	execs_drop(l);
	stats_end(l);
	logs_detach_all(l);
	op_end(&r->op, 0, NULL);
}

/* A slot's containers are often removed at once, and one of them must take its volume along. */
static bool is_used_by_another(struct engine *engine, const struct container *c, const char *volume,
			       bool of_slot)
{
	MULTIMAP_EACH (user, &engine->by_volume, volume) {
		const struct container *other = ((const struct container_entry *)user->object)->c;

		if (other != c && !(of_slot && other && other->status == CONTAINER_REMOVING))
			return true;
	}
	return false;
}

/* A claim on any other volume could make a backup or a new container fail. */
static bool may_be_unchanged(const struct container *c, const struct container_mount *m)
{
	auto_free char *dir =
		c->task && container_mount_is_local_volume(m) ? container_volume_dir(m) : NULL;

	return dir && volume_has_baseline(dir);
}

static void removal_cleaned(void *arg)
{
	struct removal *r = container_of((struct op *)arg, struct removal, op);
	struct container_live *l = r->op.live;
	struct engine *engine = l->engine;

	r->id = xstrdup(l->c->id);
	r->dir = container_data_dir(engine, l->c->id);
	r->log_name = l->c->task && archive_accepts(engine) ? archive_name(l->c) : NULL;
	r->crash = archive_crash(l->c);
	r->db_path = container_is_durable(l->c) ? db_path(engine->containers->db) : NULL;
	LIST_EACH (m, &l->c->mounts) {
		bool disposable = container_mount_is_disposable(l->c, m);

		if (!r->volumes || !(disposable || may_be_unchanged(l->c, m)) ||
		    is_used_by_another(engine, l->c, m->name, !disposable) ||
		    !volume_claims_remove(engine->volumes, m->name))
			continue;
		strs_add(disposable ? &r->claimed : &r->unnamed, m->name);
	}
	r->job.run = removal_remove;
	r->job.done = removal_done;
	container_job_start_alone(engine, l->c, &r->job);
}

static void removal_stopped(struct op *op)
{
	container_view_evict(op->live, VIEW_FOR_REMOVAL, removal_cleaned, op);
}

static void removal_run(struct op *op)
{
	struct removal *r = container_of(op, struct removal, op);
	struct container_live *l = op->live;
	struct container *c = l->c;
	struct err err;

	if (container_is_running(c) && !r->force) {
		(void)(c->paused
			       ? err_set(&err, -EBUSY,
					 "cannot remove container \"/%s\": container is paused and "
					 "must be unpaused first",
					 c->name)
			       : err_set(&err, -EBUSY,
					 "cannot remove container \"/%s\": container is %s: stop "
					 "the "
					 "container before removing or force remove",
					 c->name, container_state_name(c)));
		op_end(op, err.code, &err);
		return;
	}
	c->remove_volumes = r->volumes;
	if (c->status == CONTAINER_RUNNING) {
		l->remove_at_exit = true;
		container_terminate(op, SIGKILL, 0, removal_stopped);
		return;
	}
	(void)restart_abandon(l);
	container_phase_apply(c, PHASE_ON_REMOVE);
	container_save(l);
	removal_stopped(op);
}

static void queue(struct container_live *l, bool force, bool volumes, engine_done done, void *arg)
{
	struct removal *r = xcalloc(1, sizeof *r);

	r->op.run = removal_run;
	r->op.free = removal_free;
	r->force = force;
	l->forced_removals += force;
	r->volumes = volumes;
	op_queue(l, &r->op, done, arg);
}

void engine_container_remove(struct engine *engine, struct container *c, bool force, bool volumes,
			     engine_done done, void *arg)
{
	engine_action_time(engine, ACTION_CONTAINER_DELETE, &done, &arg);
	if (force)
		container_shorten_grace(c->live, SIGKILL, 0);
	queue(c->live, force, volumes, done, arg);
}

void container_queue_remove(struct container_live *l, bool volumes)
{
	queue(l, false, volumes, NULL, NULL);
}
