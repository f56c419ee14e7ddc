/*
 * Creating and removing the files of a validated list. See disk.h.
 */
#include "base/filesync/disk.h"

#include <fcntl.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/fs/create.h"
#include "base/limits/build/source.h"

static const struct create_rules sync_rules;

void sync_disk_init(struct sync_disk *d, int root, struct sync_list *list)
{
	*d = (struct sync_disk){.list = list,
				.parent = {root, open_below_mounts, O_PATH, -1, NULL}};
}

void sync_disk_done(struct sync_disk *d)
{
	parent_dir_close(&d->parent);
}

/* Opens the directory of `path` as `d->parent`, in order to change it. */
static int disk_enter(struct sync_disk *d, const char *path, struct err *e)
{
	size_t n = path_parent_len(path);
	auto_free char *parent = NULL;
	const struct sync_entry *dir;
	int rc;

	if (parent_dir_is(&d->parent, path, n))
		return 0;
	parent = xstrndup(path, n);
	dir = sync_list_find(d->list, parent);
	rc = dir && dir->state == SYNC_PRESENT ? sync_list_set(d->list, dir, SYNC_MISSING, NULL, e)
					       : 0;
	if (rc < 0)
		return rc;
	rc = parent_dir_open(&d->parent, path, n);
	return rc < 0 ? err_code(e, rc, "cannot open the directory of %.300s", path) : 0;
}

/* Returns the target for a path whose directory is open. */
static struct create_target disk_target(const struct sync_disk *d, const char *path)
{
	return (struct create_target){&sync_rules, d->parent.fd, path_last_name(path), path};
}

/* ---- Metadata ---- */

/* Decodes the entry's extended attributes. The caller frees the array. */
static struct file_xattr *xattrs_of(const struct sync_entry *entry, size_t *ret_n)
{
	const char *name = sync_entry_xattrs(entry), *end = name + entry->xattrs_len;
	struct file_xattr *v = NULL;

	for (*ret_n = 0; name < end;) {
		const char *value = name + strlen(name) + 1 + sizeof(uint32_t);
		uint32_t n;

		memcpy(&n, value - sizeof n, sizeof n);
		v = xreallocarray(v, *ret_n + 1, sizeof *v);
		v[(*ret_n)++] = (struct file_xattr){name, value, n};
		name = value + n;
	}
	return v;
}

static struct file_meta meta_of(const struct sync_entry *entry)
{
	struct timespec t = {entry->mtime_ns / NS_PER_SEC, entry->mtime_ns % NS_PER_SEC};

	if (t.tv_nsec < 0)
		t = (struct timespec){t.tv_sec - 1, t.tv_nsec + NS_PER_SEC};
	return (struct file_meta){.mode = entry->mode,
				  .mtime = t,
				  .device = entry->device,
				  .link = sync_entry_link(entry)};
}

int sync_disk_stamp(int fd, const struct sync_entry *entry, struct err *e)
{
	const struct create_target t = {.rules = &sync_rules, .path = entry->path};
	struct file_meta meta = meta_of(entry);
	auto_free struct file_xattr *xattrs = xattrs_of(entry, &meta.n_xattrs);

	meta.xattrs = xattrs;
	return create_set_meta(&t, fd, &meta, META_XATTRS | META_MODE | META_TIME, e);
}

/* ---- Removing ---- */

int sync_disk_remove(struct sync_disk *d, const char *path, struct err *e)
{
	int rc = disk_enter(d, path, e);

	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	return dir_remove(d->parent.fd, path_last_name(path), e);
}

int sync_disk_clear(struct sync_disk *d, struct err *e)
{
	auto_close int fd = open_below_mounts(d->parent.root, "", O_RDONLY | O_DIRECTORY);
	auto_dir_names names = {0};
	int rc = fd < 0 ? fd : dir_names_read(fd, LIMIT_SYNC_LIST, &names);

	if (rc < 0)
		return err_code(e, rc, "cannot read the earlier copy of the files");
	for (size_t i = 0; rc == 0 && i < names.n; i++)
		rc = dir_remove(fd, names.v[i], e);
	return rc;
}

/* Removes the attributes of a directory that is kept. */
static int directory_reset(struct sync_disk *d, const struct sync_entry *old, struct err *e)
{
	auto_close int fd = open_below_mounts(d->parent.root, old->path, O_RDONLY | O_DIRECTORY);
	size_t n;
	auto_free struct file_xattr *xattrs = xattrs_of(old, &n);

	for (size_t i = 0; fd >= 0 && i < n; i++)
		if (fremovexattr(fd, xattrs[i].name) < 0 && errno != ENOTSUP && errno != EPERM &&
		    errno != ENODATA)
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
		if (order == 0 && now->state != SYNC_MISSING)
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

int sync_disk_open(struct sync_disk *d, const struct sync_entry *entry, struct err *e)
{
	const struct file_meta meta = meta_of(entry);
	int rc = disk_enter(d, entry->path, e);
	const struct create_target t = disk_target(d, entry->path);

	return rc < 0 ? rc : create_entry(&t, &meta, CREATE_REPLACE_TREE, NULL, e);
}

int sync_disk_create(struct sync_disk *d, const struct sync_entry *entry, struct err *e)
{
	struct file_meta meta = meta_of(entry);
	int rc = disk_enter(d, entry->path, e);
	const struct create_target t = disk_target(d, entry->path);
	struct stat old = {0};

	if (rc == 0)
		rc = create_entry(&t, &meta, CREATE_REPLACE_TREE, &old, e);
	if (rc < 0)
		return rc;
	if (S_ISDIR(entry->mode)) {
		/* A user other than root needs write permission until the end. */
		meta.mode = old.st_mode | S_IRWXU;
		return S_ISDIR(old.st_mode) && meta.mode != old.st_mode
			       ? create_set_meta(&t, -1, &meta, META_MODE, e)
			       : 0;
	}
	rc = create_set_meta(&t, -1, &meta, META_MODE | META_TIME, e);
	return rc < 0 ? rc : sync_list_set(d->list, entry, SYNC_PRESENT, NULL, e);
}

static int hard_link_finish(struct sync_disk *d, const struct sync_entry *entry, struct err *e)
{
	const char *link = sync_entry_link(entry);
	const struct sync_entry *file = sync_list_find(d->list, link);
	auto_free char *parent = xstrndup(link, path_parent_len(link));
	auto_close int dir = open_below_mounts(d->parent.root, parent, O_PATH | O_DIRECTORY);
	int rc = dir < 0 ? err_code(e, dir, "cannot create %.300s", entry->path)
			 : disk_enter(d, entry->path, e);
	const struct create_target t = disk_target(d, entry->path);
	const struct create_target from = {t.rules, dir, path_last_name(link), link};

	if (rc == 0)
		rc = create_hard_link(&t, &from, CREATE_REPLACE_TREE, e);
	return rc < 0 ? rc : sync_list_set(d->list, entry, file->state, file->digest, e);
}

static int directory_finish(struct sync_disk *d, const struct sync_entry *entry, struct err *e)
{
	auto_close int fd = open_below_mounts(d->parent.root, entry->path, O_RDONLY | O_DIRECTORY);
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
