/*
 * Keeps restic's cache intact and within its limit. See cache.h, and "Local Cache" in
 * restic's manual.
 *
 * restic does not sync the cache, and 0.14 never replaces a damaged file in it. A file's name is
 * the SHA-256 of its contents, so exactly the damaged ones can be removed, even while restic runs.
 */
#include "agent/restic/cache.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>

#include "agent/engine/engine_work.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/fs/below.h"
#include "base/id.h"
#include "base/limits/swarm/tools.h"
#include "base/str.h"
#include "model/swarm/backup/restic_snapshot.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/layer/usage.h"

#define NAMES_BYTES (1u << 20)
#define READ_BYTES (64u << 10)
#define VERSION_BYTES 8
#define SCRATCH_PREFIX_BYTES 32
#define LEVELS 3 /* of a file's path: TYPE/PREFIX/ID */

/* A run that starts during a removal must not get the directory that is being removed. */
static pthread_mutex_t preparing = PTHREAD_MUTEX_INITIALIZER;
/* Files whose ctime is before this second have been verified. `preparing` guards it. */
static int64_t verified_s;
static atomic_bool distrusted;
/* The names of this process's scratch caches begin with it, once it has one. Also guarded. */
static char scratch_prefix[SCRATCH_PREFIX_BYTES];
static bool scratch_trimming; /* a job has been started for that; only for the event loop */

char *restic_cache_dir(const struct engine *engine, const char *id)
{
	return xasprintf("%s/restic/%s", engine->config.data_root, id);
}

static void cache_trim(const struct engine *engine, const char *id)
{
	auto_free char *path = restic_cache_dir(engine, "");
	auto_close int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	auto_dir_names names = {0};

	(void)dir_names_read(dir, NAMES_BYTES, &names);
	STRS_EACH (name, &names) {
		int64_t bytes = 0;

		if (*scratch_prefix && str_has_prefix(name, scratch_prefix))
			continue;
		if (!str_same(name, id) || dir_usage(dir, name, &bytes, NULL) < 0 ||
		    bytes > LIMIT_RESTIC_CACHE)
			(void)dir_remove(dir, name, NULL);
	}
}

static bool file_matches_name(int fd, const char *name)
{
	auto_digest *d = digest_new();
	auto_free char *piece = xmalloc(READ_BYTES);
	char digest[DIGEST_TEXT_LEN + 1];
	ssize_t n;

	while ((n = read(fd, piece, READ_BYTES)) > 0)
		digest_add(d, piece, (size_t)n);
	digest_end(d, digest);
	return n == 0 && str_has_suffix(digest, name);
}

static bool file_is_damaged(int dir, const char *name)
{
	auto_close int fd = -1;
	struct stat st;

	if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0 || st.st_ctime < verified_s)
		return false;
	fd = S_ISREG(st.st_mode) ? open_below(dir, name, O_RDONLY | O_NONBLOCK) : -1;
	return fd < 0 || !file_matches_name(fd, name);
}

/* Removes the complete files that are `levels` below `dir`: all of them, or the damaged ones. */
static void files_remove(int dir, unsigned levels, bool all)
{
	auto_dir_names names = {0};

	(void)dir_names_read(dir, NAMES_BYTES, &names);
	STRS_EACH (name, &names) {
		auto_close int fd = -1;

		if (levels > 1 && (fd = open_below(dir, name, O_PATH | O_DIRECTORY)) >= 0)
			files_remove(fd, levels - 1, all);
		if (levels == 1 && restic_id_is_valid(name) && (all || file_is_damaged(dir, name)))
			(void)unlinkat(dir, name, 0);
	}
}

/* restic does not use a cache whose file `version` is empty or has no number. */
static void version_verify(int dir)
{
	auto_close int fd = open_below(dir, "version", O_RDONLY | O_NONBLOCK);
	auto_buf text = BUF_INIT(VERSION_BYTES);

	if (fd != -ENOENT && (fd < 0 || file_read_fd(fd, &text) < 0 || !str_same(text.p, "1")))
		(void)unlinkat(dir, "version", 0);
}

static void cache_verify(const char *path)
{
	auto_close int dir = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	int64_t now_s = clock_wall_ns() / NS_PER_SEC - 1; /* the clock of ctimes lags */

	if (atomic_exchange(&distrusted, false) || now_s < verified_s)
		verified_s = 0;
	version_verify(dir);
	files_remove(dir, LEVELS, false);
	verified_s = now_s;
}

void restic_cache_distrust(void)
{
	distrusted = true;
}

int restic_cache_prepare(const struct engine *engine, const char *id, bool trim, struct err *e)
{
	auto_free char *dir = restic_cache_dir(engine, id);
	int rc;

	(void)pthread_mutex_lock(&preparing);
	if (trim)
		cache_trim(engine, id);
	rc = dir_make(dir, 0700, e);
	if (rc == 0)
		cache_verify(dir);
	(void)pthread_mutex_unlock(&preparing);
	return rc;
}

char *restic_cache_scratch_create(const struct engine *engine)
{
	auto_free char *parent = restic_cache_dir(engine, ""), *dir = NULL;
	auto_close int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 || file_check_space(fd, LIMIT_RESTIC_CACHE) < 0)
		return NULL;
	(void)pthread_mutex_lock(&preparing);
	if (!*scratch_prefix)
		(void)snprintf(scratch_prefix, sizeof scratch_prefix, "scratch-%016" PRIx64 "-",
			       random_u64());
	dir = xasprintf("%s%s%016" PRIx64, parent, scratch_prefix, random_u64());
	(void)pthread_mutex_unlock(&preparing);
	return mkdir(dir, 0700) == 0 ? TAKE_PTR(dir) : NULL;
}

static void scratch_trim(void *path)
{
	auto_close int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (dir >= 0 && file_check_space(dir, LIMIT_RESTIC_SCRATCH_SPARE) == -ENOSPC)
		files_remove(dir, LEVELS, true);
}

static void scratch_on_trimmed(void *path)
{
	scratch_trimming = false;
	free(path);
}

void restic_cache_scratch_trim(struct engine *engine, const char *dir)
{
	if (scratch_trimming)
		return;
	scratch_trimming = true;
	engine_work_long(engine, scratch_trim, scratch_on_trimmed, xstrdup(dir));
}

/* If this fails, the next daemon removes the directory like the cache of another repository. */
static void scratch_remove(void *dir)
{
	(void)dir_remove(AT_FDCWD, dir, NULL);
}

void restic_cache_scratch_drop(struct engine *engine, char *dir)
{
	if (dir)
		engine_work_long(engine, scratch_remove, free, dir);
}

/*
 * restic 0.14 abbreviates the ID, which its cache completes. The versions that print all of it may
 * remove a new snapshot from the cache, if another process has listed the snapshots just before.
 */
char *restic_cache_snapshot(const struct engine *engine, const char *id, const char *prefix)
{
	auto_free char *path = restic_cache_dir(engine, id);
	auto_free char *group = xasprintf("snapshots/%.2s", prefix);
	auto_close int cache = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int dir = open_below(cache, group, O_PATH | O_DIRECTORY);
	auto_dir_names names = {0};
	const char *found = NULL;

	if (restic_id_is_valid(prefix))
		return xstrdup(prefix);
	(void)dir_names_read(dir, NAMES_BYTES, &names);
	STRS_EACH (name, &names) {
		if (!str_has_prefix(name, prefix) || !restic_id_is_valid(name))
			continue;
		if (found)
			return NULL;
		found = name;
	}
	return xstrdup(found);
}
