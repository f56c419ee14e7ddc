/*
 * Removes the runtime directories, cgroups and sockets of the steps that a crash interrupted.
 *
 * agent/network removes their endpoints, because no stored container accounts for them.
 */
#include <dirent.h>
#include <fcntl.h>

#include "agent/build/step.h"
#include "base/fs/lookup.h"
#include "base/limits/build/run.h"
#include "base/log.h"

struct steps_sweep {
	struct job job;
	struct engine *engine;
	struct strs paths;
};

/* The shim of a step kills it when the daemon dies, but the shim may have been killed too. */
static int steps_remove_stale(const char *path, struct err *e)
{
	auto_free char *config = xasprintf("%s/config.json", path);

	if (file_exists(AT_FDCWD, config) != 0) {
		(void)shim_await_exit(path, LIMIT_BUILD_SHIM_MS);
		(void)shim_lost_cleanup(path, LIMIT_BUILD_SHIM_MS, NULL);
	}
	return unlink(path) == 0 ? 0 : step_dir_remove(path, e);
}

static void steps_sweep_run(struct job *j)
{
	STRS_EACH (path, &container_of(j, struct steps_sweep, job)->paths) {
		struct err e = ERR_INIT;

		if (steps_remove_stale(path, &e) < 0)
			log_warn("cannot remove the leftover build step in %s: %s", path,
				 err_text(&e));
	}
}

static void steps_sweep_done(struct job *j)
{
	struct steps_sweep *s = container_of(j, struct steps_sweep, job);

	engine_release(s->engine);
	strs_done(&s->paths);
	free(s);
}

void steps_sweep(const struct step_host *host)
{
	struct engine *engine = host->engine;
	DIR *dir = opendir(host->dir);
	const struct dirent *entry;
	struct strs paths = {0};
	struct steps_sweep *s;

	while (dir && (entry = readdir(dir))) {
		auto_free char *path = xasprintf("%s/%s", host->dir, entry->d_name);

		if (entry->d_name[0] != '.')
			strs_add(&paths, path);
	}
	if (dir)
		closedir(dir);
	if (!paths.n)
		return;
	s = xcalloc(1, sizeof *s);
	*s = (struct steps_sweep){.job = {.run = steps_sweep_run, .done = steps_sweep_done},
				  .engine = engine,
				  .paths = paths};
	engine_hold(engine);
	engine_job_start(engine, &s->job, JOB_LONG);
}
