/*
 * Taking a snapshot: live passes, the freeze, and one frozen pass. See snapshot.h.
 */
#include "agent/mover/snapshot.h"

#include <fcntl.h>

#include "agent/engine/engine_writers.h"
#include "agent/mover/files/copy.h"
#include "agent/mover/files/mirror.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/limits/snapshot.h"
#include "base/log.h"
#include "model/value/labels.h"

#define SCAN_FILE "snapshot.scan" /* in the copy: what COPY_SNAPSHOT has */
#define LITTLE_WORK (32ull << 20) /* see struct mirror; another live pass would gain little */

struct snapshot {
	struct activity *x;
	snapshot_done done;
	void *arg;
	char *from, *to, *scan_file;
	struct mirror mirror;
	struct cancel cancel;
	struct job job;
	struct writers_freeze *freeze;
	bool freezing;    /* it waits for the freeze, and has no job */
	unsigned freezes; /* how many it has requested */
	uint64_t frozen_ms;
	int64_t taken_ns;
	int status;
	struct err err;
};

static struct snapshot *snapshot_of(struct job *j)
{
	return container_of(j, struct snapshot, job);
}

static void snapshot_work(struct snapshot *s, void (*run)(struct job *j),
			  void (*done)(struct job *j))
{
	s->job = (struct job){.run = run, .done = done};
	engine_job_start(s->x->engine, &s->job, JOB_THREAD);
}

/* A snapshot that does not fit gives its space back to the task. */
static void finish_run(struct job *j)
{
	struct snapshot *s = snapshot_of(j);

	j->status = s->status == -ENOSPC ? dir_remove(AT_FDCWD, s->to, &j->err)
					 : changes_save(&s->mirror.changes, s->scan_file, &j->err);
}

static void finish_done(struct job *j)
{
	auto_free struct snapshot *s = snapshot_of(j);

	if (j->status < 0 && s->status == 0)
		log_warn("%s; the next snapshot will copy all files", err_text(&j->err));
	if (s->status == -ENOSPC)
		(void)err_wrap(&s->err, "the snapshot would fill the disk of %s; free some space",
			       s->from);
	s->done(s->arg, s->status, s->taken_ns, s->mirror.bytes, s->status < 0 ? &s->err : NULL);
	scan_state_done(&s->mirror.changes);
	cancel_done(&s->cancel);
	free(s->from);
	free(s->to);
	free(s->scan_file);
}

static void snapshot_finish(struct snapshot *s, int status, const struct err *e)
{
	if (s->freeze)
		(void)engine_writers_thaw(TAKE_PTR(s->freeze), NULL);
	s->freezing = false;
	s->status = status < 0 ? err_set(&s->err, status, "%s", e ? err_text(e) : strerror(-status))
			       : 0;
	snapshot_work(s, finish_run, finish_done);
}

static void live_again_run(struct job *j);
static void live_done(struct job *j);

/*
 * Ends an attempt to freeze and copy. Another follows if the volumes were busy, as when a task's
 * container is created with an empty one after a boot.
 */
static void attempt_end(struct snapshot *s, int status, const struct err *e)
{
	if (status != -EBUSY || s->freezes == LIMIT_SNAPSHOT_FREEZES) {
		snapshot_finish(s, status, e);
		return;
	}
	if (s->freeze)
		(void)engine_writers_thaw(TAKE_PTR(s->freeze), NULL);
	s->freezing = false;
	snapshot_work(s, live_again_run, live_done);
}

static void frozen_run(struct job *j)
{
	struct snapshot *s = snapshot_of(j);

	j->status = mirror_pass(&s->mirror, s->frozen_ms + s->x->order.pause_ms, &j->err);
}

static void frozen_done(struct job *j)
{
	struct snapshot *s = snapshot_of(j);
	const struct volume_order *o = &s->x->order;
	char limit[DURATION_TEXT_MAX];
	struct err why = ERR_INIT;
	int rc = engine_writers_thaw(TAKE_PTR(s->freeze), &why);

	log_debug("the snapshot of %s.%llu paused it for %llu ms", o->service_name,
		  (unsigned long long)o->slot,
		  (unsigned long long)(clock_mono_ms() - s->frozen_ms));
	duration_format((int64_t)o->pause_ms * NS_PER_MS, limit);
	if (rc == -ETIMEDOUT || s->mirror.work_deferred)
		rc = err_set(
			&why, -ETIMEDOUT,
			"the snapshot needs a longer pause than %s; raise the "
			"label " SNAPSHOT_PAUSE_LABEL ", or %s",
			limit,
			s->mirror.lacks_reflinks
				? "keep the volumes on a file system with reflinks, such as XFS"
				: "use fewer files: even with reflinks, each one is examined");
	attempt_end(s, rc < 0 ? rc : j->status, rc < 0 ? &why : &j->err);
}

static void snapshot_frozen(void *arg, int status, const struct err *e)
{
	struct snapshot *s = arg;

	if (status < 0) {
		attempt_end(s, status, e);
		return;
	}
	s->freezing = false;
	s->frozen_ms = clock_mono_ms();
	s->taken_ns = clock_wall_ns();
	snapshot_work(s, frozen_run, frozen_done);
}

/*
 * Makes a pass without a sync, which would wait for the disk to write all that the first pass has
 * copied. Returns 1 if much has changed meanwhile, 0 if not, or -errno.
 */
static int pass_without_sync(struct mirror *m, struct err *e)
{
	int rc;

	m->skip_sync = true;
	rc = mirror_pass(m, 0, e);
	m->skip_sync = false;
	return rc < 0 ? rc : m->work_done + m->work_deferred > LITTLE_WORK;
}

/* Repeats the pass while that leaves clearly less for the frozen one. */
static int live_passes(struct mirror *m, struct err *e)
{
	uint64_t before = UINT64_MAX;

	for (int pass = 1;; pass++) {
		int rc = mirror_pass(m, 0, e);
		uint64_t work = m->work_done + m->work_deferred;
		/* Deferred files that are not written again settle, which only a wait can show. */
		bool waits =
			m->work_deferred > LITTLE_WORK && (pass == 1 || m->work_done > LITTLE_WORK);

		if (rc < 0 || pass == LIMIT_SNAPSHOT_PASSES ||
		    (!waits && (m->work_done <= LITTLE_WORK || work > before)))
			return rc;
		if (pass == 1 && !waits && m->lacks_reflinks && (rc = pass_without_sync(m, e)) <= 0)
			return rc;
		before = work;
		if (waits && cancel_wait(m->cancel, LIMIT_SCAN_MARGIN_MS, e) < 0)
			return -ECANCELED;
	}
}

static void live_run(struct job *j)
{
	struct snapshot *s = snapshot_of(j);

	j->status = changes_take(s->scan_file, &s->mirror.changes, &j->err);
	if (access(s->to, F_OK) < 0)
		scan_state_done(&s->mirror.changes);
	if (j->status == 0)
		j->status = dir_make(s->to, 0700, &j->err);
	if (j->status == 0)
		j->status = live_passes(&s->mirror, &j->err);
}

static void live_again_run(struct job *j)
{
	j->status = live_passes(&snapshot_of(j)->mirror, &j->err);
}

static void live_done(struct job *j)
{
	struct snapshot *s = snapshot_of(j);

	if (j->status == 0)
		j->status = cancel_check(&s->cancel, &j->err);
	if (j->status < 0) {
		snapshot_finish(s, j->status, &j->err);
		return;
	}
	s->freezing = true;
	s->freezes++;
	s->freeze = engine_writers_freeze(s->x->engine, &s->x->order.volumes, s->x->order.pause_ms,
					  snapshot_frozen, s);
}

struct snapshot *snapshot_take(struct activity *x, snapshot_done done, void *arg)
{
	auto_free char *dir = activity_copy_dir(x);
	struct snapshot *s = xcalloc(1, sizeof *s);

	*s = (struct snapshot){.x = x,
			       .done = done,
			       .arg = arg,
			       .from = xasprintf("%s/volumes", x->engine->config.data_root),
			       .to = xasprintf("%s/" COPY_SNAPSHOT, dir),
			       .scan_file = xasprintf("%s/" SCAN_FILE, dir)};
	s->mirror = (struct mirror){.for_restic = x->order.action == ORDER_BACKUP,
				    .from = s->from,
				    .to = s->to,
				    .volumes = &x->order.volumes,
				    .cancel = &s->cancel};
	cancel_init(&s->cancel);
	snapshot_work(s, live_run, live_done);
	return s;
}

void snapshot_cancel(struct snapshot *s)
{
	cancel_signal(&s->cancel);
	if (s->freezing)
		snapshot_finish(s, -ECANCELED, NULL);
}
