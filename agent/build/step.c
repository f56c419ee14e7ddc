/*
 * The life of a step's container, from its creation to its removal. See step.h.
 */
#include "agent/build/step.h"

#include <fcntl.h>

#include "base/file.h"
#include "base/limits/build/run.h"
#include "base/log.h"

/* Returns the number in a file of /proc/sys, or INT64_MAX. */
static int64_t sysctl_number(const char *path)
{
	auto_buf text = BUF_INIT(32);

	return file_read_at(AT_FDCWD, path, &text) < 0 ? INT64_MAX
						       : strtoll(buf_text(&text), NULL, 10);
}

/* The kernel derives threads-max from the host's memory, so the limit also scales with that. */
static int64_t step_pids_limit(void)
{
	int64_t pids = sysctl_number("/proc/sys/kernel/pid_max");
	int64_t threads = sysctl_number("/proc/sys/kernel/threads-max");

	return MIN_OF(MIN_OF(pids, threads) / LIMIT_BUILD_PIDS_PART, LIMIT_BUILD_PIDS);
}

static int step_execute(struct step *s, struct build_exit *ret, struct err *e)
{
	struct shim_state state = {0};
	int rc = dir_make(s->dir, 0700, e);

	if (rc == 0)
		rc = step_network_prepare(s, e);
	if (rc == 0)
		rc = step_dir_fill(s, e);
	if (rc == 0)
		rc = shim_spawn(s->host->engine->shim_binary, s->dir, LIMIT_BUILD_SHIM_MS, &s->shim,
				&state, &s->fds, e);
	if (rc < 0)
		return rc;
	rc = step_network_connect(s, e);
	if (rc == 0)
		rc = step_start_and_wait(s, ret, e);
	shim_client_done(&s->shim); /* the shim kills a container that has not exited */
	if (rc < 0 && rc != -ETIMEDOUT)
		(void)shim_await_exit(s->dir, LIMIT_BUILD_SHIM_MS);
	if (rc < 0)
		(void)shim_lost_cleanup(s->dir, LIMIT_BUILD_SHIM_MS, NULL);
	return rc;
}

int step_run(const struct step_host *host, const struct build_process *process,
	     struct build_exit *ret, struct err *e)
{
	struct step s = {.host = host,
			 .process = process,
			 .pids_limit = step_pids_limit(),
			 .netns = -1,
			 .fds = SHIM_FDS_INIT};
	struct err cleanup = ERR_INIT;
	int rc = cancel_check(process->cancel, e);

	*ret = (struct build_exit){0};
	if (rc == 0)
		rc = step_container_create(&s, e);
	if (rc == 0) {
		rc = step_execute(&s, ret, e);
		shim_fds_done(&s.fds);
		step_network_release(&s);
		if (step_dir_remove(s.dir, &cleanup) < 0)
			log_warn("cannot remove the runtime directory of a build step: %s",
				 err_text(&cleanup));
	}
	fd_close_at(&s.netns);
	table_free(&container_table, s.c);
	free(s.dir);
	return rc < 0 ? rc : cancel_check(process->cancel, e);
}
