/*
 * Deciding which directories can be trusted after a crash.
 *
 * Directories are modified in place and are not synced. Instead, the file "modified" exists from
 * their first use until they are synced at a clean stop, and holds the kernel's boot ID. If it is
 * found, the directories that a daemon may have left half updated are dropped. Cache mounts are
 * dropped only if the host has restarted too, because only then can their files be torn.
 */
#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <utlist.h>

#include "base/file.h"
#include "builder/cache/cache_impl.h"

#define MARKER "modified"
#define BOOT_ID "/proc/sys/kernel/random/boot_id"
#define BOOT_ID_MAX 64

int dirs_mark(struct build_cache *cache, struct err *e)
{
	auto_buf boot = BUF_INIT(BOOT_ID_MAX);
	int rc;

	if (cache->marked)
		return 0;
	rc = file_read_at(AT_FDCWD, BOOT_ID, &boot);
	if (rc == 0)
		rc = file_write_atomic(cache->fd, MARKER, boot.p, boot.len, 0600);
	if (rc < 0)
		return err_code(e, rc, "cannot write %s/" MARKER, cache->path);
	cache->marked = true;
	return 0;
}

void dirs_unmark(struct build_cache *cache)
{
	if (faccessat(cache->fd, MARKER, F_OK, 0) == 0 && syncfs(cache->fd) == 0)
		(void)unlinkat(cache->fd, MARKER, 0);
}

static void drop_untrusted(struct build_cache *cache)
{
	auto_buf boot = BUF_INIT(BOOT_ID_MAX), marker = BUF_INIT(BOOT_ID_MAX);
	bool crashed = file_read_at(cache->fd, MARKER, &marker) != -ENOENT;
	bool rebooted = file_read_at(AT_FDCWD, BOOT_ID, &boot) < 0 ||
			strcmp(buf_text(&boot), buf_text(&marker)) != 0;
	struct dir_entry *dir, *next;

	DL_FOREACH_SAFE (cache->dirs, dir, next) {
		auto_free char *path = xasprintf(CACHE_DIRS "/%s", dir->id);

		if ((crashed && (rebooted || dir->drop_if_crashed)) ||
		    faccessat(cache->fd, path, F_OK, 0) < 0)
			dir_entry_remove(cache, dir);
		else if (crashed) /* it may have been open, so measure it again */
			dir->n_closed++;
	}
}

int dirs_recover(struct build_cache *cache, struct err *e)
{
	auto_free char *path = xasprintf("%s/" CACHE_DIRS, cache->path);
	DIR *stream;

	drop_untrusted(cache);
	stream = opendir(path);
	if (!stream)
		return err_sys(e, "cannot read directory %s", path);
	for (struct dirent *d; (d = readdir(stream));) {
		auto_free char *child = xasprintf("%s/%s", path, d->d_name);

		if (d->d_name[0] != '.' && !dir_entry_find(cache, d->d_name))
			cache_discard(cache, child);
	}
	closedir(stream);
	return 0;
}
