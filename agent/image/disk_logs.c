/*
 * Finding out whether logs are what fills the disk.
 *
 * Garbage collection cannot free their space, so the node names the largest one to its operator.
 * That takes a directory listing for each container, and is done only on a nearly full disk.
 */
#include <inttypes.h>

#include "agent/image/disk_impl.h"

#define LOGS_PERCENT 5 /* of the used space, from which the logs are worth naming */

struct logs_job {
	struct job job;
	struct disk *disk;
	struct log_usage usage;
};

static void logs_run(struct job *j)
{
	struct logs_job *l = container_of(j, struct logs_job, job);

	l->usage = engine_log_usage(l->disk->engine);
}

static void logs_done(struct job *j)
{
	auto_free struct logs_job *l = container_of(j, struct logs_job, job);
	const struct log_usage *u = &l->usage;
	struct disk *d = l->disk;
	struct container scratch;
	const struct container *c = engine_container_peek(d->engine, u->largest_id, &scratch);

	free(TAKE_PTR(d->logs));
	if (u->total && (uint64_t)u->total >= disk_measure(d).used.bytes / 100 * LOGS_PERCENT)
		d->logs = xasprintf("Container logs take %" PRId64
				    " MiB; the largest, with %" PRId64 " MiB, is that of %s.",
				    u->total >> 20, u->largest >> 20, c ? c->name : u->largest_id);
	d->measures_logs = false;
	engine_release(d->engine);
}

void disk_logs_update(struct disk *d)
{
	struct logs_job *l;

	if (!d->full && !d->exhausted) {
		free(TAKE_PTR(d->logs));
		d->logs_due_ms = 0;
		return;
	}
	if (d->measures_logs || clock_mono_ms() < d->logs_due_ms)
		return;
	d->measures_logs = true;
	d->logs_due_ms = clock_mono_ms() + disk_pause_ms();
	l = xcalloc(1, sizeof *l);
	l->disk = d;
	l->job = (struct job){.run = logs_run, .done = logs_done};
	engine_hold(d->engine);
	engine_job_start(d->engine, &l->job, JOB_LONG);
}

const char *disk_logs_text(const struct disk *d)
{
	return d->logs;
}
