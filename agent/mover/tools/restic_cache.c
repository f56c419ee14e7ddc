/*
 * Keeps restic's cache within its limit. See restic_cache.h, and "Local Cache" in restic's manual.
 */
#include "agent/mover/tools/restic_cache.h"

#include <fcntl.h>

#include "base/file.h"
#include "base/fs/below.h"
#include "base/limits/swarm/tools.h"
#include "base/str.h"
#include "model/swarm/restic_snapshot.h"
#include "runtime/image/layer/usage.h"

#define NAMES_BYTES (1u << 20)

/* A run that starts during a removal must not get the directory that is being removed. */
static pthread_mutex_t preparing = PTHREAD_MUTEX_INITIALIZER;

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

		if (!str_same(name, id) || dir_usage(dir, name, &bytes, NULL) < 0 ||
		    bytes > LIMIT_RESTIC_CACHE)
			(void)dir_remove(dir, name, NULL);
	}
}

int restic_cache_prepare(const struct engine *engine, const char *id, bool trim, struct err *e)
{
	auto_free char *dir = restic_cache_dir(engine, id);
	int rc;

	(void)pthread_mutex_lock(&preparing);
	if (trim)
		cache_trim(engine, id);
	rc = dir_make(dir, 0700, e);
	(void)pthread_mutex_unlock(&preparing);
	return rc;
}

void restic_cache_drop_snapshots(const struct engine *engine, const char *id)
{
	auto_free char *dir = restic_cache_dir(engine, id);
	auto_free char *path = xasprintf("%s/snapshots", dir);

	(void)pthread_mutex_lock(&preparing);
	(void)dir_remove(AT_FDCWD, path, NULL);
	(void)pthread_mutex_unlock(&preparing);
}

char *restic_cache_snapshot(const struct engine *engine, const char *id, const char *prefix)
{
	auto_free char *path = restic_cache_dir(engine, id);
	auto_free char *group = xasprintf("snapshots/%.2s", prefix);
	auto_close int cache = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int dir = open_below(cache, group, O_PATH | O_DIRECTORY);
	auto_dir_names names = {0};
	const char *found = NULL;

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
