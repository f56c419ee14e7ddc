/*
 * The daemon's side of a task. See task.h.
 */
#include "runtime/image/unpack/task.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mount.h>

/* ---- In this process ---- */

static ssize_t local_input(void *arg, const void **ret, struct err *e)
{
	const struct unpack_job *job = arg;
	ssize_t n = job->check.run ? job->check.run(job->check.arg, e) : 0;

	if (n == 0)
		n = job->input(job->arg, ret, e);
	if (n > 0 && job->sent)
		job->sent(job->arg, *ret, (size_t)n);
	return n;
}

static int local_report(void *arg, const struct unpack_report *report, struct err *e)
{
	const struct unpack_job *job = arg;
	struct unpack_report r = *report;

	r.name = str_or_empty(r.name);
	r.link = str_or_empty(r.link);
	return job->report(job->arg, &r, e);
}

static int local_run(struct unpack_job job, struct err *e)
{
	const struct unpack_io io = {job.root, job.params, local_input, local_report, &job};

	return job.task->run(&io, e);
}

/* ---- In shoal-unpack ---- */

/* Consumes a string and its NUL. Returns NULL if there is none before `end`. */
static const char *string_take(const char **at, const char *end)
{
	const char *start = *at, *nul = memchr(start, '\0', (size_t)(end - start));

	if (!nul)
		return NULL;
	*at = nul + 1;
	return start;
}

int unpack_reports_parse(const char *p, size_t n, unpack_report_cb *report, void *arg,
			 struct err *e)
{
	int rc = 0;

	for (const char *end = p + n; rc == 0 && p < end;) {
		struct unpack_record fixed;
		struct unpack_report r;

		if (!report || (size_t)(end - p) < sizeof fixed)
			return unpack_invalid(e);
		memcpy(&fixed, p, sizeof fixed);
		p += sizeof fixed;
		r = (struct unpack_report){
			.type = fixed.type, .offset = fixed.offset, .size = fixed.size};
		r.name = string_take(&p, end);
		r.link = string_take(&p, end);
		rc = r.name && r.link ? report(arg, &r, e) : unpack_invalid(e);
	}
	return rc;
}

/* Handles the reports of the next response. Returns its enum unpack_response, or -errno. */
static int job_receive(const struct unpack_job *job, struct unpack_process *p, struct err *e)
{
	auto_free char *batch = NULL;
	struct unpack_header h;
	int rc = unpack_process_receive(p, job->check, &h, e);

	if (rc < 0)
		return rc;
	if (h.type > UNPACK_DONE)
		return unpack_invalid(e);
	batch = xmalloc(h.size + 1);
	unpack_process_read(p, batch, h.size);
	rc = unpack_reports_parse(batch, h.size, job->report, job->arg, e);
	return rc < 0 ? rc : h.type;
}

static int job_exchange(const struct unpack_job *job, struct unpack_process *p, int mount,
			struct err *e)
{
	struct unpack_header h = {.size = (uint32_t)job->params_size};
	int rc = unpack_process_send(p, h, job->params, mount, e);

	p->waited_ms = 0;
	while (rc == 0 && (rc = job_receive(job, p, e)) >= 0 && rc != UNPACK_DONE) {
		const void *block = NULL;
		ssize_t n = rc == UNPACK_NEEDS_INPUT ? job->input(job->arg, &block, e) : 0;

		if (n < 0)
			return (int)n;
		if (n > 0)
			p->waited_ms = 0;
		h.size = (uint32_t)n;
		rc = unpack_process_send(p, h, block, -1, e);
		if (rc == 0 && n > 0 && job->sent)
			job->sent(job->arg, block, (size_t)n);
	}
	return MIN_OF(rc, 0);
}

/* In a detached mount, ".." stops at the top. It cannot become read-only while a writer is open. */
static int job_exchange_mounted(const struct unpack_job *job, struct unpack_process *p,
				struct err *e)
{
	struct mount_attr read_only = {.attr_set = MOUNT_ATTR_RDONLY};
	auto_close int mount =
		open_tree(job->root, "", AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
	int rc = mount < 0 ? err_sys(e, "cannot mount the directory for " UNPACK_PROGRAM)
			   : job_exchange(job, p, mount, e);

	if (rc == 0 && mount_setattr(mount, "", AT_EMPTY_PATH, &read_only, sizeof read_only) < 0)
		unpack_process_stop(p);
	return rc;
}

int unpack_run(const struct unpack_job *job, struct err *e)
{
	CLEANUP(unpack_process_done) struct unpack_process own = {0};
	const bool mounts = job->task->access == UNPACK_MOUNT;
	const bool chroots = !mounts && job->task->access != UNPACK_NO_FILES;
	struct unpack_process *p = mounts && job->process ? job->process : &own;
	int rc = 0;

	if (!unpack_is_confined())
		return local_run(*job, e);
	if (!p->pid)
		rc = unpack_process_start(p, job->task->name, chroots ? job->root : -1, job->uid,
					  job->gid, e);
	if (rc == 0)
		rc = mounts ? job_exchange_mounted(job, p, e) : job_exchange(job, p, -1, e);
	if (rc < 0)
		unpack_process_interrupt(p, job->keeps_directory ? LIMIT_UNPACK_STALL_MS
								 : LIMIT_UNPACK_STOP_MS);
	return rc;
}
