/*
 * Creating and removing the files of a validated list. See disk.h.
 */
#include "base/filesync/disk.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/filesync/directory.h"

void sync_disk_init(struct sync_disk *d, int root, struct sync_list *list)
{
	*d = (struct sync_disk){
		.root = root, .list = list, .parent = -1, .parent_path = BUF_INIT(PATH_MAX)};
}

void sync_disk_done(struct sync_disk *d)
{
	fd_close_at(&d->parent);
	buf_done(&d->parent_path);
}

static const char *name_of(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? slash + 1 : path;
}

static size_t parent_len(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? (size_t)(slash - path) : 0;
}

/* Opens the directory of `path` as `d->parent`, in order to change it. */
static int disk_enter(struct sync_disk *d, const char *path, struct err *e)
{
	size_t n = parent_len(path);
	const struct sync_entry *dir;
	int rc;

	if (d->parent >= 0 && d->parent_path.len == n && !memcmp(d->parent_path.p, path, n))
		return 0;
	if (d->parent >= 0)
		close(TAKE_FD(d->parent));
	buf_reset(&d->parent_path);
	(void)buf_add(&d->parent_path, path, n + 1);
	buf_cut(&d->parent_path, n);
	dir = sync_list_find(d->list, d->parent_path.p);
	rc = dir && dir->state == SYNC_PRESENT ? sync_list_set(d->list, dir, SYNC_MISSING, NULL, e)
					       : 0;
	if (rc < 0)
		return rc;
	d->parent = sync_open(d->root, d->parent_path.p, O_PATH | O_DIRECTORY);
	if (d->parent < 0)
		return err_code(e, d->parent, "cannot open the directory of %.300s", path);
	return 0;
}

/* ---- Metadata ---- */

/* Sets or removes the entry's attributes. Like Docker, it tolerates a lack of support. */
static int xattrs_apply(int fd, const struct sync_entry *entry, bool remove)
{
	const char *name = sync_entry_xattrs(entry), *end = name + entry->xattrs_len;

	while (name < end) {
		const char *value = name + strlen(name) + 1 + sizeof(uint32_t);
		uint32_t n;

		memcpy(&n, value - sizeof n, sizeof n);
		if ((remove ? fremovexattr(fd, name) : fsetxattr(fd, name, value, n, 0)) < 0 &&
		    errno != ENOTSUP && errno != EPERM && errno != ENODATA)
			return -1;
		name = value + n;
	}
	return 0;
}

static struct timespec time_of(const struct sync_entry *entry)
{
	struct timespec t = {entry->mtime_ns / NS_PER_SEC, entry->mtime_ns % NS_PER_SEC};

	return t.tv_nsec < 0 ? (struct timespec){t.tv_sec - 1, t.tv_nsec + NS_PER_SEC} : t;
}

int sync_disk_stamp(int fd, const struct sync_entry *entry, struct err *e)
{
	const struct timespec times[] = {time_of(entry), time_of(entry)};

	if (xattrs_apply(fd, entry, false) < 0 || fchmod(fd, entry->mode & 07777) < 0 ||
	    futimens(fd, times) < 0)
		return err_sys(e, "cannot set the attributes of %.300s", entry->path);
	return 0;
}

/* ---- Removing ---- */

int sync_disk_remove(struct sync_disk *d, const char *path, struct err *e)
{
	int rc = disk_enter(d, path, e);

	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	return dir_remove(d->parent, name_of(path), e);
}

int sync_disk_clear(struct sync_disk *d, struct err *e)
{
	auto_close int fd = sync_open(d->root, "", O_RDONLY | O_DIRECTORY);
	auto_sync_names names = {0};
	int rc = fd < 0 ? fd : sync_names_read(fd, &names);

	if (rc < 0)
		return err_code(e, rc, "cannot read the earlier copy of the files");
	for (size_t i = 0; rc == 0 && i < names.n; i++)
		rc = dir_remove(fd, names.v[i], e);
	return rc;
}

/* Removes the attributes of a directory that is kept. */
static int directory_reset(struct sync_disk *d, const struct sync_entry *old, struct err *e)
{
	auto_close int fd = sync_open(d->root, old->path, O_RDONLY | O_DIRECTORY);

	if (fd >= 0 && xattrs_apply(fd, old, true) < 0)
		return err_sys(e, "cannot remove the attributes of %.300s", old->path);
	return 0;
}

static bool is_below(const struct sync_entry *entry, const struct sync_entry *dir)
{
	return entry->path_len > dir->path_len && entry->path[dir->path_len] == '/' &&
	       memcmp(entry->path, dir->path, dir->path_len) == 0;
}

int sync_disk_prune(struct sync_disk *d, const struct sync_list *old, struct err *e)
{
	const struct sync_entry *removed = NULL;
	size_t at = 0;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < old->n; i++) {
		const struct sync_entry *before = sync_list_at(old, i), *now = NULL;
		int order = 1;

		if (removed && is_below(before, removed))
			continue;
		for (; at < d->list->n; at++) {
			now = sync_list_at(d->list, at);
			order = sync_path_compare(now->path, before->path);
			if (order >= 0)
				break;
		}
		if (order == 0 && now->state == SYNC_PRESENT)
			continue;
		if (order != 0 || !S_ISDIR(before->mode) || !S_ISDIR(now->mode)) {
			removed = before;
			rc = sync_disk_remove(d, before->path, e);
		} else if (before->xattrs_len) {
			rc = directory_reset(d, before, e);
		}
	}
	return rc;
}

/* ---- Creating ---- */

/* Keeps an existing directory. A user other than root needs write permission until the end. */
static int directory_make(int parent, const char *name)
{
	struct stat st;

	if (mkdirat(parent, name, S_IRWXU) == 0)
		return 0;
	if (errno != EEXIST || fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return -1;
	errno = EEXIST;
	if (!S_ISDIR(st.st_mode))
		return -1;
	return (st.st_mode & S_IRWXU) == S_IRWXU
		       ? 0
		       : fchmodat(parent, name, st.st_mode | S_IRWXU, AT_SYMLINK_NOFOLLOW);
}

static int hard_link_make(const struct sync_disk *d, const char *target, const char *name)
{
	auto_free char *path = xstrndup(target, parent_len(target));
	auto_close int dir = sync_open(d->root, path, O_PATH | O_DIRECTORY);

	return dir < 0 ? -1 : linkat(dir, name_of(target), d->parent, name, 0);
}

/* Returns the descriptor of a new regular file, 0 for other types, or -1 and sets errno. */
static int node_make(const struct sync_disk *d, const struct sync_entry *entry)
{
	const char *name = name_of(entry->path);

	if (S_ISDIR(entry->mode))
		return directory_make(d->parent, name);
	if (S_ISLNK(entry->mode))
		return symlinkat(sync_entry_link(entry), d->parent, name);
	if (!S_ISREG(entry->mode))
		return mknodat(d->parent, name, entry->mode & S_IFMT, entry->device);
	if (entry->link_len)
		return hard_link_make(d, sync_entry_link(entry), name);
	return openat(d->parent, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
}

/* Like node_make(), but replaces what is in the way. */
static int node_put(struct sync_disk *d, const struct sync_entry *entry, struct err *e)
{
	int rc = disk_enter(d, entry->path, e);

	if (rc < 0)
		return rc;
	rc = node_make(d, entry);
	if (rc < 0 && errno == EEXIST) {
		rc = sync_disk_remove(d, entry->path, e);
		if (rc < 0)
			return rc;
		rc = node_make(d, entry);
	}
	return rc < 0 ? err_sys(e, "cannot create %.300s", entry->path) : rc;
}

int sync_disk_open(struct sync_disk *d, const struct sync_entry *entry, struct err *e)
{
	return node_put(d, entry, e);
}

int sync_disk_create(struct sync_disk *d, const struct sync_entry *entry, struct err *e)
{
	const struct timespec times[] = {time_of(entry), time_of(entry)};
	const char *name = name_of(entry->path);
	int rc = node_put(d, entry, e);

	if (rc < 0 || S_ISDIR(entry->mode))
		return rc;
	if ((!S_ISLNK(entry->mode) &&
	     fchmodat(d->parent, name, entry->mode & 07777, AT_SYMLINK_NOFOLLOW) < 0) ||
	    utimensat(d->parent, name, times, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot set the attributes of %.300s", entry->path);
	return sync_list_set(d->list, entry, SYNC_PRESENT, NULL, e);
}

static int hard_link_finish(struct sync_disk *d, const struct sync_entry *entry, struct err *e)
{
	const struct sync_entry *target = sync_list_find(d->list, sync_entry_link(entry));
	int rc = node_put(d, entry, e);

	return rc < 0 ? rc : sync_list_set(d->list, entry, target->state, target->digest, e);
}

static int directory_finish(struct sync_disk *d, const struct sync_entry *entry, struct err *e)
{
	auto_close int fd = sync_open(d->root, entry->path, O_RDONLY | O_DIRECTORY);
	int rc = fd < 0 ? err_code(e, fd, "cannot open directory %.300s", entry->path)
			: sync_disk_stamp(fd, entry, e);

	return rc < 0 ? rc : sync_list_set(d->list, entry, SYNC_PRESENT, NULL, e);
}

int sync_disk_finish(struct sync_disk *d, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < d->list->n; i++) {
		const struct sync_entry *entry = sync_list_at(d->list, i);

		if (entry->state == SYNC_MISSING && S_ISREG(entry->mode))
			rc = hard_link_finish(d, entry, e);
	}
	/* Children come first, because a directory's final mode may deny access to them. */
	for (size_t i = d->list->n; rc == 0 && i-- > 0;)
		if (sync_list_at(d->list, i)->state == SYNC_MISSING)
			rc = directory_finish(d, sync_list_at(d->list, i), e);
	return rc;
}
