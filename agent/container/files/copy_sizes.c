/*
 * Measures the disk usage of the mover's copies of volumes, or deletes the idle snapshots among
 * them, as one walk.
 */
#include <fcntl.h>

#include "agent/container/files/container_walk.h"
#include "agent/engine/engine_sizes.h"
#include "agent/volume/idle_snapshots.h"
#include "agent/volume/volume_local.h"
#include "base/fs/below.h"
#include "base/limits/snapshot.h"

struct copies_walk {
	struct walk walk;
	char *volumes, *dir;
	void (*run)(struct job *j);
	struct copies_size size;
	engine_copies_sized done;
	void *arg;
};

static void copies_run(struct job *j)
{
	struct copies_walk *w = container_of(j, struct copies_walk, walk.job);
	auto_close int fd = open(w->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = fd < 0 ? -errno : 0;
	auto_dir_names names = {0};

	if (rc == 0)
		rc = dir_names_read(fd, LIMIT_SCAN_NAMES, &names);
	if (rc < 0 && rc != -ENOENT)
		j->status = err_code(&j->err, rc, "cannot read %s", w->dir);
	for (size_t i = 0; i < names.n; i++) {
		auto_free char *path = xasprintf("%s/%s", w->dir, names.v[i]);
		struct stat st;
		int64_t bytes =
			lstat(path, &st) == 0 && S_ISDIR(st.st_mode) ? volume_bytes(path) : 0;

		w->size.count += bytes > 0;
		w->size.bytes += bytes;
	}
	if (w->size.count)
		w->size.idle_bytes = MIN_OF(idle_snapshots_size(w->volumes), w->size.bytes);
}

static void prune_run(struct job *j)
{
	struct copies_walk *w = container_of(j, struct copies_walk, walk.job);

	w->size.idle_bytes = idle_snapshots_drop(w->volumes);
}

static void copies_end(struct walk *walk)
{
	struct copies_walk *w = container_of(walk, struct copies_walk, walk);

	w->done(w->arg, walk->job.status, &w->size, &walk->job.err);
	free(w->volumes);
	free(w->dir);
	walk_end(walk);
	free(w);
}

static void copies_on_done(struct job *j)
{
	copies_end(container_of(j, struct walk, job));
}

static void copies_turn(struct walk *w)
{
	w->job.run = container_of(w, struct copies_walk, walk)->run;
	w->job.done = copies_on_done;
	job_start(w->engine->config.loop, &w->job);
}

static void copies_start(struct engine *engine, void (*run)(struct job *j),
			 engine_copies_sized done, void *arg)
{
	struct copies_walk *w = xmalloc(sizeof *w);

	*w = (struct copies_walk){
		.walk = {.engine = engine, .turn = copies_turn, .refused = copies_end},
		.dir = xasprintf("%s/volumes/.mover", engine->config.data_root),
		.volumes = xasprintf("%s/volumes", engine->config.data_root),
		.run = run,
		.done = done,
		.arg = arg};
	walk_queue(engine, &w->walk);
}

void engine_copies_size(struct engine *engine, engine_copies_sized done, void *arg)
{
	copies_start(engine, copies_run, done, arg);
}

void engine_snapshots_prune(struct engine *engine, engine_copies_sized done, void *arg)
{
	copies_start(engine, prune_run, done, arg);
}
