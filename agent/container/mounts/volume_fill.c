/*
 * Copying an image's directory into an empty volume. See volume_fill.h.
 */
#include "agent/container/mounts/volume_fill.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/file.h"
#include "base/fs/below.h"
#include "base/limits/image.h"
#include "runtime/container/root/rootfs.h"

#define STAGE_INCOMPLETE ".shoal-filling"
#define STAGE_COMPLETE ".shoal-filled"
#define STAGE_OPEN (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

/* Returns 1, 0 or -errno. */
static int fill_is_empty(int dir)
{
	auto_dir_names names = {0};
	int rc = dir_names_read(dir, 0, &names); /* any name exceeds this limit */

	if (rc == -EMSGSIZE)
		return 0;
	return rc < 0 ? rc : 1;
}

/* Returns 1, 0 or -errno. */
static int stage_exists(int to, const char *name)
{
	struct stat st;

	if (fstatat(to, name, &st, AT_SYMLINK_NOFOLLOW) == 0)
		return S_ISDIR(st.st_mode);
	return errno == ENOENT ? 0 : -errno;
}

int volume_fill_is_needed(int to)
{
	int rc = fill_is_empty(to);

	if (rc == 0)
		rc = stage_exists(to, STAGE_INCOMPLETE);
	return rc == 0 ? stage_exists(to, STAGE_COMPLETE) : rc;
}

static int fill_copy(int from, int to, unsigned flags, struct err *e)
{
	int rc = rootfs_copy_up(from, to, false, e);

	if (rc == 0 && (flags & VOLUME_FILL_DURABLE) && syncfs(to) < 0)
		return err_sys(e, "cannot sync the volume");
	return rc;
}

static int stage_create(int from, int to, unsigned flags, struct err *e)
{
	auto_close int stage = -1;
	int rc;

	if (mkdirat(to, STAGE_INCOMPLETE, 0700) == 0)
		stage = openat(to, STAGE_INCOMPLETE, STAGE_OPEN);
	rc = stage < 0 ? err_sys(e, "cannot create " STAGE_INCOMPLETE)
		       : fill_copy(from, stage, flags, e);
	if (rc == 0 && renameat(to, STAGE_INCOMPLETE, to, STAGE_COMPLETE) < 0)
		rc = err_sys(e, "cannot rename " STAGE_INCOMPLETE);
	if (rc < 0)
		(void)dir_remove(to, STAGE_INCOMPLETE, NULL);
	return rc;
}

/* Keeps a file of this name that a running container has created meanwhile. */
static int stage_move(int stage, int to, const char *name, struct err *e)
{
	struct stat st;

	if (renameat2(stage, name, to, name, RENAME_NOREPLACE) == 0 || errno == EEXIST)
		return 0;
	/* Some file systems lack that flag. */
	if (errno == EINVAL && (fstatat(to, name, &st, AT_SYMLINK_NOFOLLOW) == 0 ||
				(errno == ENOENT && renameat(stage, name, to, name) == 0)))
		return 0;
	return err_sys(e, "cannot move %.64s into place", name);
}

static int stage_publish(int to, unsigned flags, struct err *e)
{
	auto_close int stage = openat(to, STAGE_COMPLETE, STAGE_OPEN);
	auto_dir_names names = {0};
	int rc = stage < 0 ? -errno : dir_names_read(stage, LIMIT_LAYER_HEADERS, &names);

	if (rc < 0)
		return err_code(e, rc, "cannot read " STAGE_COMPLETE);
	for (size_t i = 0; rc == 0 && i < names.n; i++)
		rc = stage_move(stage, to, names.v[i], e);
	if (rc == 0)
		rc = dir_remove(to, STAGE_COMPLETE, e);
	if (rc == 0 && (flags & VOLUME_FILL_DURABLE) && fsync(to) < 0)
		return err_sys(e, "cannot sync the volume");
	return rc;
}

static int stage_recover(int to, unsigned flags, struct err *e)
{
	int rc = stage_exists(to, STAGE_COMPLETE);

	if (rc < 0)
		return err_code(e, rc, "cannot read the volume");
	return rc > 0 ? stage_publish(to, flags, e) : dir_remove(to, STAGE_INCOMPLETE, e);
}

int volume_fill(int from, int to, unsigned flags, struct err *e)
{
	struct statvfs fs;
	int rc;

	if (fstatvfs(to, &fs) == 0 && (fs.f_flag & ST_RDONLY))
		return 0;
	rc = flags & VOLUME_FILL_STAGED ? stage_recover(to, flags, e) : 0;
	if (rc < 0)
		return rc;
	rc = fill_is_empty(to);
	if (rc <= 0)
		return rc < 0 ? err_code(e, rc, "cannot read the volume") : 0;
	/* This is never taken from a staged copy, which a container could have forged. */
	rc = rootfs_copy_mode(from, to, e);
	if (rc < 0 || fill_is_empty(from) > 0)
		return rc;
	if (!(flags & VOLUME_FILL_STAGED))
		return fill_copy(from, to, flags, e);
	rc = stage_create(from, to, flags, e);
	return rc < 0 ? rc : stage_publish(to, flags, e);
}
