/*
 * Whiteouts and opaque directories in the form that overlayfs expects. See tree.h.
 *
 * overlayfs has two quirks. It filters out whiteouts only in a directory that is merged from
 * several layers; elsewhere a whiteout shows up as an inaccessible file. So whiteouts that hide
 * nothing are removed. It also ignores the opaque attribute on a layer's root, so an opaque root is
 * emulated by hiding each name separately.
 */
#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/file.h"
#include "runtime/image/layer/tree_impl.h"

int tree_set_opaque(int fd, const char *path, struct err *e)
{
	if (fsetxattr(fd, "trusted.overlay.opaque", "y", 1, 0) < 0)
		return err_sys(e, "cannot mark directory %s as opaque", path);
	return 0;
}

bool tree_is_opaque(int fd)
{
	char c;

	return fgetxattr(fd, "trusted.overlay.opaque", &c, 1) == 1 && c == 'y';
}

/* Records that t->parent contains a whiteout. Consecutive duplicates are common and are skipped. */
static int hide_remember(struct tree *t, struct err *e)
{
	const struct buf *b = &t->hiding;
	size_t n = t->parent_path.len + 1;
	const char *path = buf_text(&t->parent_path);

	if (b->len >= n && memcmp(b->p + b->len - n, path, n) == 0 &&
	    (b->len == n || b->p[b->len - n - 1] == '\0'))
		return 0;
	if (buf_add(&t->hiding, path, n) < 0)
		return err_set(e, -EMSGSIZE, "the layer has whiteouts in too many directories");
	return 0;
}

int tree_whiteout(struct tree *t, const char *path, struct err *e)
{
	const char *name;
	struct stat st;
	int rc = tree_parent(t, path, &name, e);

	if (rc < 0)
		return rc;
	if (mknodat(t->parent, name, S_IFCHR, makedev(0, 0)) == 0)
		return hide_remember(t, e);
	if (errno != EEXIST)
		return err_sys(e, "cannot create a whiteout for %s", path);
	if (fstatat(t->parent, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot stat %s", path);
	return S_ISDIR(st.st_mode) ? tree_opaque(t, path, e) : 0;
}

int tree_opaque(struct tree *t, const char *path, struct err *e)
{
	int rc = tree_enter(t, path, strlen(path), e);

	if (*path == '\0')
		t->hides_all = true;
	return rc < 0 || *path == '\0' ? rc : tree_set_opaque(t->parent, path, e);
}

typedef int hide_name_cb(struct tree *t, int dirfd, const char *dir, const char *name,
			 struct err *e);

/* Calls `cb` for each name in the directory `dirfd`. */
static int hide_each(struct tree *t, int dirfd, const char *path, hide_name_cb *cb, struct err *e)
{
	int own = openat(dirfd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), rc = 0;
	DIR *dir = own < 0 ? NULL : fdopendir(own);

	if (!dir) {
		rc = err_sys(e, "cannot read directory /%s", path);
		if (own >= 0)
			close(own);
		return rc;
	}
	for (struct dirent *d; rc == 0 && (d = readdir(dir));)
		if (strcmp(d->d_name, ".") != 0 && strcmp(d->d_name, "..") != 0)
			rc = cb(t, dirfd, path, d->d_name, e);
	closedir(dir);
	return rc;
}

static bool hide_is_needed(const struct tree *t, const char *path)
{
	auto_close int fd = tree_look_below(t, path);

	return fd != -ENOENT; /* keep the whiteout if the lookup fails */
}

/* Removes a whiteout that hides nothing. */
static int hide_check(struct tree *t, int dirfd, const char *dir, const char *name, struct err *e)
{
	auto_free char *path = xasprintf("%s%s%s", dir, *dir ? "/" : "", name);
	struct stat st;

	if (fstatat(dirfd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot stat %s", path);
	if (!tree_is_whiteout(&st) || hide_is_needed(t, path))
		return 0;
	return unlinkat(dirfd, name, 0) < 0 ? err_sys(e, "cannot remove %s", path) : 0;
}

/* Hides `name` in a lower layer's root. If this layer has that directory too, makes it opaque. */
static int hide_from_root(struct tree *t, int dirfd, const char *dir, const char *name,
			  struct err *e)
{
	auto_close int own = -1;

	if (!hide_is_needed(t, name) || mknodat(t->root, name, S_IFCHR, makedev(0, 0)) == 0)
		return 0;
	if (errno != EEXIST)
		return err_sys(e, "cannot create a whiteout for %s", name);
	own = tree_open_below(t->root, name, O_RDONLY | O_DIRECTORY);
	return own < 0 ? 0 : tree_set_opaque(own, name, e);
}

static int hide_root(struct tree *t, struct err *e)
{
	int rc = 0;

	t->hides_all = false; /* lookups must see the lower files in order to hide each */
	STRS_EACH (lower, t->lowers) {
		auto_close int root = open(lower, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

		if (root < 0)
			return err_sys(e, "cannot open lower layer %s", lower);
		rc = hide_each(t, root, "", hide_from_root, e);
		if (rc < 0)
			break;
	}
	return rc;
}

int tree_hide_end(struct tree *t, struct err *e)
{
	int rc = t->hides_all ? hide_root(t, e) : 0;

	for (size_t at = 0; rc == 0 && at < t->hiding.len;) {
		const char *path = t->hiding.p + at;
		auto_close int fd = tree_open_below(t->root, path, O_RDONLY | O_DIRECTORY);

		/* Skip a directory that a later member has replaced. */
		if (fd >= 0)
			rc = hide_each(t, fd, path, hide_check, e);
		at += strlen(path) + 1;
	}
	return rc;
}
