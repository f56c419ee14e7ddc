/*
 * The tmpcopyup mount option.
 *
 * This file copies a directory of the image into the tmpfs that will cover it, before the container
 * runs. All files are opened relative to descriptors, and symlinks are never followed.
 */
#include <fcntl.h>
#include <limits.h>

#include "base/fs/below.h"
#include "base/fs/create.h"
#include "base/limits/image.h"
#include "runtime/container/root/rootfs.h"

static const struct create_rules copy_rules = {.private_dir = true};

static int copy_dir(int from, int to, int depth, struct err *e);

/* Fills the new file or directory `out`. Like cp, accepts a file that ends before its size. */
static int copy_content(int from, const char *name, const struct stat *st, int out, int depth,
			struct err *e)
{
	auto_close int in = openat(from, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	int rc;

	if (in < 0)
		return err_sys(e, "cannot copy %.64s", name);
	if (S_ISDIR(st->st_mode))
		return copy_dir(in, out, depth + 1, e);
	rc = content_copy_file(&(struct content_copy){.in = in, .out = out}, st);
	return rc < 0 && rc != -ENODATA ? err_code(e, rc, "cannot copy %.64s", name) : 0;
}

static int copy_one(int from, int to, const char *name, int depth, struct err *e)
{
	const struct create_target t = {&copy_rules, to, name, name};
	auto_free char *link = NULL;
	auto_close int out = -1;
	struct file_meta meta;
	struct stat st;
	int rc;

	if (fstatat(from, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot stat %.64s", name);
	meta = file_meta_of(&st);
	if (S_ISLNK(st.st_mode)) {
		meta.link = link = xcalloc(PATH_MAX, 1);
		if (readlinkat(from, name, link, PATH_MAX - 1) < 0)
			return err_sys(e, "cannot copy %.64s", name);
	}
	rc = create_entry(&t, &meta, CREATE_EXCLUSIVE, NULL, e);
	if (rc >= 0 && (S_ISREG(st.st_mode) || S_ISDIR(st.st_mode))) {
		out = S_ISDIR(st.st_mode) ? create_open_dir(&t, e) : rc;
		rc = out < 0 ? out : copy_content(from, name, &st, out, depth, e);
	}
	return rc < 0 ? rc : create_set_meta(&t, out, &meta, META_OWNER | META_MODE, e);
}

static int copy_dir(int from, int to, int depth, struct err *e)
{
	auto_dir_names names = {0};
	int rc;

	if (depth > LIMIT_LAYER_DEPTH)
		return err_set(e, -ELOOP, "directories are nested more than %d levels deep",
			       LIMIT_LAYER_DEPTH);
	rc = dir_names_read(from, LIMIT_LAYER_HEADERS, &names);
	if (rc < 0)
		return err_code(e, rc, "cannot read a directory");
	for (size_t i = 0; rc == 0 && i < names.n; i++)
		rc = copy_one(from, to, names.v[i], depth, e);
	return rc;
}

int rootfs_copy_mode(int from, int to, struct err *e)
{
	const struct create_target top = {&copy_rules, to, ".", "the directory"};
	struct file_meta meta;
	struct stat st;

	if (fstat(from, &st) < 0)
		return err_sys(e, "cannot stat the directory");
	meta = file_meta_of(&st);
	return create_set_meta(&top, -1, &meta, META_OWNER | META_MODE, e);
}

int rootfs_copy_up(int from, int to, bool take_mode, struct err *e)
{
	int rc = take_mode ? rootfs_copy_mode(from, to, e) : 0;

	return rc < 0 ? rc : copy_dir(from, to, 0, e);
}
