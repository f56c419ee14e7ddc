/*
 * Creating a layer's files, directories, links and devices. See tree.h.
 */
#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "runtime/image/layer/tree_impl.h"

#define MTIME_MAX_S (INT64_MAX / 1000000000) /* in the year 2262 */

const struct create_rules tree_rules = {
	.private_dir = true, .xattr_allowed = tree_xattr_allowed, .needs_capabilities = true};

struct timespec tree_mtime(struct timespec mtime, bool symlink)
{
	bool settable = mtime.tv_sec >= 0 && mtime.tv_sec <= MTIME_MAX_S;

	return settable || symlink ? mtime : (struct timespec){0};
}

int tree_set_meta(int fd, const char *path, const struct file_meta *meta, unsigned parts,
		  struct err *e)
{
	return create_set_meta(&(struct create_target){.rules = &tree_rules, .path = path}, fd,
			       meta, parts, e);
}

/* A tar of an overlay's upper directory has overlayfs' own mark in place of an OCI whiteout. */
static bool meta_is_opaque(const struct file_meta *meta)
{
	for (size_t i = 0; i < meta->n_xattrs; i++) {
		const struct file_xattr *x = &meta->xattrs[i];

		if (strcmp(x->name, TREE_OPAQUE_XATTR) == 0 && x->n == 1 &&
		    *(const char *)x->value == 'y')
			return true;
	}
	return false;
}

/* Applies a directory's metadata. Its time is kept for tree_finish(). */
static int tree_dir(struct tree *t, const char *path, const struct file_meta *meta, struct err *e)
{
	int rc = tree_enter(t, path, strlen(path), e);

	if (rc == 0 && meta_is_opaque(meta))
		rc = t->set_opaque(t->arg, path, e);
	if (rc == 0)
		rc = tree_set_meta(t->parent.fd, path, meta, META_OWNER | META_XATTRS | META_MODE,
				   e);
	if (rc < 0)
		return rc;
	(void)buf_add(&t->dir_times, &meta->mtime, sizeof meta->mtime);
	if (buf_add(&t->dir_times, path, strlen(path) + 1) < 0)
		return err_set(e, -EMSGSIZE, "the layer has too many directories");
	return 0;
}

/* Records that the file `old`, if there was one, has been removed. */
static void tree_note_removed(struct tree *t, const struct stat *old)
{
	t->replaced = t->replaced || (old->st_mode && !tree_is_whiteout(old));
}

/* Opens the parent of `path`, and removes whatever has its name. */
static int tree_clear(struct tree *t, const char *path, struct create_target *ret, struct err *e)
{
	struct stat old = {0};
	int rc = tree_target(t, path, ret, e);

	if (rc == 0)
		rc = create_clear(ret, CREATE_REPLACE_TREE, &old, e);
	tree_note_removed(t, &old);
	return rc;
}

int tree_create(struct tree *t, const char *path, const struct file_meta *meta, struct err *e)
{
	struct create_target target;
	struct stat old = {0};
	int rc;

	/* overlayfs treats the character device 0:0 as a whiteout, so handle it as one. */
	if (S_ISCHR(meta->mode) && meta->device == 0) {
		rc = tree_clear(t, path, &target, e);
		return rc < 0 ? rc : tree_whiteout(t, path, e);
	}
	rc = tree_target(t, path, &target, e);
	if (rc == 0)
		rc = create_entry(&target, meta, CREATE_REPLACE_TREE, &old, e);
	if (!S_ISDIR(meta->mode) || !S_ISDIR(old.st_mode))
		tree_note_removed(t, &old);
	if (rc < 0 || S_ISREG(meta->mode))
		return rc;
	return S_ISDIR(meta->mode) ? tree_dir(t, path, meta, e)
				   : create_set_meta(&target, -1, meta, META_ALL, e);
}

int tree_hardlink(struct tree *t, const char *path, const char *target,
		  const struct file_meta *meta, struct err *e)
{
	const char *base = path_last_name(target);
	auto_free char *dir = xstrndup(target, path_parent_len(target));
	struct create_target link;
	auto_close int from = -1;
	struct stat st;
	int rc;

	if (strcmp(path, target) == 0)
		return err_set(e, -EINVAL, "%s is a hard link to itself", path);
	rc = tree_clear(t, path, &link, e);
	if (rc < 0)
		return rc;
	from = open_below(t->parent.root, dir, O_PATH | O_DIRECTORY);
	rc = from < 0 ? from : fstatat(from, base, &st, AT_SYMLINK_NOFOLLOW) < 0 ? -errno : 0;
	if (rc == -ENOENT || rc == -ENOTDIR || rc == -ELOOP)
		return err_set(
			e, -EINVAL,
			"cannot create hard link %.200s: its target %.200s is not an earlier "
			"member of the same layer",
			path, target);
	if (rc < 0)
		return err_code(e, rc, "cannot create hard link %s to %s", path, target);
	if (tree_is_whiteout(&st))
		return tree_whiteout(t, path, e);
	rc = create_hard_link(&link, &(struct create_target){link.rules, from, base, target},
			      CREATE_EXCLUSIVE, e);
	return rc < 0 ? rc : create_set_meta(&link, -1, meta, META_ALL | META_HARD_LINK, e);
}

bool tree_xattr_allowed(const char *name)
{
	if (strncmp(name, "user.", 5) == 0)
		return strncmp(name, "user.overlay.", 13) != 0;
	return strcmp(name, XATTR_CAPABILITY) == 0 ||
	       strcmp(name, "system.posix_acl_access") == 0 ||
	       strcmp(name, "system.posix_acl_default") == 0;
}

static int copy_check(void *cancel, int out, size_t n)
{
	int rc = cancel_check(cancel, NULL);

	return rc < 0 ? rc : file_check_space(out, n);
}

int tree_copy_content(int in, int out, const struct stat *st, bool share, struct cancel *cancel)
{
	return content_copy_file(&(struct content_copy){in, out, share, copy_check, cancel}, st);
}

int tree_finish(struct tree *t, struct err *e)
{
	int rc = 0;

	for (size_t at = 0; rc == 0 && at < t->dir_times.len;) {
		struct file_meta meta = {0};
		const char *path = t->dir_times.p + at + sizeof meta.mtime;
		auto_close int fd = open_below(t->parent.root, path, O_RDONLY | O_DIRECTORY);

		memcpy(&meta.mtime, t->dir_times.p + at, sizeof meta.mtime);
		/* Skip a directory that a later member has replaced. */
		rc = fd < 0 ? 0 : tree_set_meta(fd, path, &meta, META_TIME, e);
		at += sizeof meta.mtime + strlen(path) + 1;
	}
	return rc;
}
