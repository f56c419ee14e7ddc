/*
 * Replacing files atomically. See draft.h.
 */
#include "base/fs/draft.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/fs/lookup.h"
#include "base/fs/resolve.h"
#include "base/id.h"
#include "base/limits/copy.h"

/* Returns the type of `name`, or -errno. A mount point gives -EBUSY, except a kept directory. */
static int existing_type(int dir, const char *name, bool keeps_directory)
{
	struct statx st;

	if (statx(dir, name, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &st) < 0)
		return -errno;
	if (st.stx_attributes & STATX_ATTR_MOUNT_ROOT && !(keeps_directory && S_ISDIR(st.stx_mode)))
		return -EBUSY;
	return st.stx_mode & S_IFMT;
}

/* Removes a file or a tree. Returns 0 or -errno. */
static int tree_remove(int parent, const char *name, int depth)
{
	int type = existing_type(parent, name, false), fd, rc = 0;
	const struct dirent *entry;
	DIR *dir;

	if (type < 0)
		return type == -ENOENT ? 0 : type;
	if (type != S_IFDIR)
		return unlinkat(parent, name, 0) < 0 ? -errno : 0;
	if (depth > LIMIT_COPY_DEPTH)
		return -ENAMETOOLONG;
	fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	dir = fdopendir(fd);
	if (!dir) {
		rc = -errno;
		close(fd);
		return rc;
	}
	while (rc == 0 && (entry = dir_next(dir, &rc)))
		rc = tree_remove(fd, entry->d_name, depth + 1);
	closedir(dir);
	return rc == 0 && unlinkat(parent, name, AT_REMOVEDIR) < 0 ? -errno : rc;
}

int file_draft_check(const struct file_draft *d, bool directory, struct err *e)
{
	const char *path = d->target.path;
	int type = existing_type(d->target.dir, d->target.name, directory);

	if (type == -ENOENT)
		return 0;
	if (type == -EBUSY)
		return err_set(e, type, "cannot replace %.200s: it is a mount point", path);
	if (type < 0)
		return err_code(e, type, "cannot create %.200s", path);
	if (!d->keep_kinds || directory == (type == S_IFDIR))
		return type;
	if (directory)
		return err_set(e, -ENOTDIR,
			       "cannot overwrite non-directory \"%.200s\" with directory", path);
	return err_set(e, -EISDIR, "cannot overwrite directory \"%.200s\" with non-directory",
		       path);
}

struct create_target file_draft_name(struct file_draft *d)
{
	(void)snprintf(d->name, sizeof d->name, ".shoal-cp-%016llx",
		       (unsigned long long)random_u64());
	return (struct create_target){d->target.rules, d->target.dir, d->name, d->target.path};
}

int file_draft_open(struct file_draft *d, struct err *e)
{
	struct create_target named;
	int rc = file_draft_check(d, false, e); /* fails before the content is transferred */

	if (rc < 0)
		return rc;
	d->fd = openat(d->target.dir, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
	if (d->fd >= 0 || errno != EOPNOTSUPP)
		return d->fd < 0 ? err_sys(e, "cannot create %.200s", d->target.path) : 0;
	named = file_draft_name(d);
	rc = create_entry(&named, &(struct file_meta){.mode = S_IFREG}, CREATE_EXCLUSIVE, NULL, e);
	d->fd = MAX_OF(rc, -1);
	return MIN_OF(rc, 0);
}

/* Links the unnamed file into its directory. Returns 0, or -1 and sets errno. */
static int file_draft_link(const struct file_draft *d, const char *name)
{
	char path[40];

	(void)snprintf(path, sizeof path, "%s/%d", resolve_fd_dir, d->fd);
	return linkat(AT_FDCWD, path, d->target.dir, name, AT_SYMLINK_FOLLOW);
}

int file_draft_publish(struct file_draft *d, struct err *e)
{
	const struct create_target *t = &d->target;
	int rc;

	if (!*d->name && file_draft_link(d, t->name) < 0 &&
	    file_draft_link(d, file_draft_name(d).name) < 0)
		return err_sys(e, "cannot create %.200s", t->path);
	if (d->fd >= 0 && close(TAKE_FD(d->fd)) < 0)
		return err_sys(e, "cannot write %.200s", t->path);
	if (!*d->name)
		return 0;
	rc = file_draft_check(d, false, e);
	if (rc < 0)
		return rc;
	rc = rc == S_IFDIR ? tree_remove(t->dir, t->name, 0) : 0;
	if (rc < 0)
		return err_code(e, rc, "cannot replace directory %.200s", t->path);
	if (renameat(t->dir, d->name, t->dir, t->name) < 0)
		return err_sys(e, "cannot create %.200s", t->path);
	return 0;
}

void file_draft_discard(struct file_draft *d)
{
	/* Even rename() leaves the name, if the target was another link to the same file. */
	if (*d->name)
		(void)unlinkat(d->target.dir, d->name, 0);
	*d->name = '\0';
	if (d->fd >= 0)
		close(TAKE_FD(d->fd));
}
