/*
 * Creating the members of an untrusted archive. See tar_extract.h.
 *
 * The directories that lead to the current member stay open on a stack. A directory gets its final
 * mode and time when it leaves the stack, so memory does not grow with the size of the archive.
 *
 * Every member but a directory is first created as a draft, which is then renamed over its target.
 * A regular file's draft has no name if the file system supports O_TMPFILE.
 */
#include "base/tar/tar_extract.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/id.h"
#include "base/limits/copy.h"
#include "base/tar/tar_pack.h"

struct extract_dir {
	int fd;
	size_t path_len; /* its path is this prefix of `dir_path` */
	bool member;     /* it is a member, so the next two apply */
	mode_t mode;
	struct timespec mtime;
};

struct tar_extract {
	struct tar_extract_options o;
	struct extract_dir dirs[LIMIT_COPY_DEPTH + 2]; /* from the destination to the deepest */
	size_t depth;
	struct buf dir_path; /* of the directory on top of the stack */
	struct buf path;     /* of the current member */
	int parent;          /* its directory; owned by the stack */
	const char *name;    /* its last component */
	char draft[32];      /* the name of its draft in `parent`, or "" */
	int file;            /* the regular file being written, or -1 */
};

bool tar_path_clean(const char *path, struct buf *ret)
{
	bool inside = true;

	buf_reset(ret);
	for (size_t n; *(path += strspn(path, "/")); path += n) {
		n = strcspn(path, "/");
		if (n == 2 && path[0] == '.' && path[1] == '.') {
			const char *slash = strrchr(buf_text(ret), '/');

			inside = inside && ret->len > 0;
			buf_cut(ret, slash ? (size_t)(slash - ret->p) : 0);
		} else if (n > 1 || *path != '.') {
			if (ret->len)
				(void)buf_addc(ret, '/');
			(void)buf_add(ret, path, n);
		}
	}
	return inside;
}

bool tar_path_ends_in_dot(const char *path)
{
	size_t n = strlen(path);

	while (n && path[n - 1] == '/')
		n--;
	return n && path[n - 1] == '.' && (n == 1 || path[n - 2] == '/');
}

struct tar_extract *tar_extract_new(const struct tar_extract_options *options)
{
	struct tar_extract *x = xcalloc(1, sizeof *x);

	x->o = *options;
	x->file = -1;
	buf_init(&x->dir_path, PATH_MAX - 1);
	buf_init(&x->path, PATH_MAX - 1);
	return x;
}

void tar_extract_free(struct tar_extract *x)
{
	if (!x)
		return;
	if (*x->draft)
		(void)unlinkat(x->parent, x->draft, 0);
	fd_close_at(&x->file);
	while (x->depth)
		close(x->dirs[--x->depth].fd);
	buf_done(&x->dir_path);
	buf_done(&x->path);
	free(x);
}

/* Reports errno as the reason why `deed` failed for the current member. */
static int extract_fail(const struct tar_extract *x, const char *action, struct err *e)
{
	return err_sys(e, "cannot %s %.200s", action, buf_text(&x->path));
}

/* ---- The stack of directories ---- */

static int extract_dir_leave(struct tar_extract *x, struct err *e)
{
	const struct extract_dir *d = &x->dirs[--x->depth];
	const struct timespec times[] = {d->mtime, d->mtime};
	auto_close int fd = d->fd;

	if (d->member && (fchmod(fd, d->mode) < 0 || futimens(fd, times) < 0))
		return err_sys(e, "cannot set the mode and time of %.200s", buf_text(&x->dir_path));
	buf_cut(&x->dir_path, x->depth ? x->dirs[x->depth - 1].path_len : 0);
	return 0;
}

/* Pushes a directory whose path is a prefix of the member's. Takes ownership of d->fd. */
static int extract_dir_enter(struct tar_extract *x, const struct extract_dir *d, struct err *e)
{
	if (x->depth == ARRAY_LEN(x->dirs)) {
		close(d->fd);
		return err_set(e, -ENAMETOOLONG, "%.200s is more than %d directories deep",
			       buf_text(&x->path), LIMIT_COPY_DEPTH);
	}
	x->dirs[x->depth++] = *d;
	buf_reset(&x->dir_path);
	return buf_add(&x->dir_path, x->path.p, d->path_len);
}

static bool extract_dir_holds_member(const struct tar_extract *x)
{
	size_t n = x->dir_path.len;

	return !n ||
	       (n < x->path.len && x->path.p[n] == '/' && !memcmp(x->path.p, x->dir_path.p, n));
}

/* Sets x->parent and x->name for x->path. */
static int extract_locate(struct tar_extract *x, struct err *e)
{
	const char *slash = strrchr(x->path.p, '/');
	struct extract_dir d = {.path_len = slash ? (size_t)(slash - x->path.p) : 0};
	int rc = 0;

	x->name = slash ? slash + 1 : x->path.p;
	while (rc == 0 && !extract_dir_holds_member(x))
		rc = extract_dir_leave(x, e);
	if (rc == 0 && (!x->depth || x->dir_path.len != d.path_len)) {
		auto_free char *path = xstrndup(x->path.p, d.path_len);

		d.fd = x->o.open_dir(x->o.arg, path, true);
		if (d.fd < 0)
			return err_code(e, d.fd, "cannot open the directory of %.200s", x->path.p);
		rc = extract_dir_enter(x, &d, e);
	}
	if (rc == 0)
		x->parent = x->dirs[x->depth - 1].fd;
	return rc;
}

int tar_extract_finish(struct tar_extract *x, struct err *e)
{
	int rc = 0;

	while (rc == 0 && x->depth)
		rc = extract_dir_leave(x, e);
	return rc;
}

/* ---- Replacing what exists ---- */

/*
 * Returns the file type of `name`, or -errno. A mount point gives -EBUSY unless it is a directory
 * that will be kept. The kernel protects only the mount points of the caller's own namespace:
 * removing any other would silently unmount it.
 */
static int extract_existing(int dir, const char *name, bool keeps_directory)
{
	struct statx st;

	if (statx(dir, name, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &st) < 0)
		return -errno;
	if (st.stx_attributes & STATX_ATTR_MOUNT_ROOT && !(keeps_directory && S_ISDIR(st.stx_mode)))
		return -EBUSY;
	return st.stx_mode & S_IFMT;
}

/* Removes a file or a tree. Returns 0 or -errno. */
static int extract_remove(int parent, const char *name, int depth)
{
	int type = extract_existing(parent, name, false), fd, rc = 0;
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
	if (!dir)
		abort(); /* out of memory */
	while (rc == 0 && (entry = readdir(dir)))
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			rc = extract_remove(fd, entry->d_name, depth + 1);
	closedir(dir);
	return rc == 0 && unlinkat(parent, name, AT_REMOVEDIR) < 0 ? -errno : rc;
}

/* Checks that the member may replace what has its name. Returns that file's type, or 0 if none. */
static int extract_check(const struct tar_extract *x, bool directory, struct err *e)
{
	int type = extract_existing(x->parent, x->name, directory);

	if (type == -ENOENT)
		return 0;
	if (type == -EBUSY)
		return err_set(e, type, "cannot replace %.200s: it is a mount point", x->path.p);
	if (type < 0)
		return err_code(e, type, "cannot create %.200s", x->path.p);
	if (!x->o.keep_kinds || directory == (type == S_IFDIR))
		return type;
	return directory ? err_set(e, -ENOTDIR,
				   "cannot overwrite non-directory \"%.200s\" with directory",
				   x->path.p)
			 : err_set(e, -EISDIR,
				   "cannot overwrite directory \"%.200s\" with non-directory",
				   x->path.p);
}

static void extract_draft_name(struct tar_extract *x)
{
	(void)snprintf(x->draft, sizeof x->draft, ".shoal-cp-%016llx",
		       (unsigned long long)random_u64());
}

/* Renames the draft to the member's name. */
static int extract_publish(struct tar_extract *x, struct err *e)
{
	int type = extract_check(x, false, e), rc;

	if (type < 0)
		return type;
	rc = type == S_IFDIR ? extract_remove(x->parent, x->name, 0) : 0;
	if (rc < 0)
		return err_code(e, rc, "cannot replace directory %.200s", x->path.p);
	if (renameat(x->parent, x->draft, x->parent, x->name) < 0)
		return extract_fail(x, "create", e);
	return 0;
}

/* ---- Members ---- */

static int extract_xattrs(const struct tar_extract *x, int fd, const struct tar_member *m,
			  struct err *e)
{
	for (size_t i = 0; i < m->n_xattrs; i++) {
		const struct tar_xattr *a = &m->xattrs[i];

		/* Like Docker, tolerate a file system without extended attributes. */
		if (fsetxattr(fd, a->name, a->value, a->n, 0) < 0 && errno != ENOTSUP &&
		    errno != EPERM)
			return extract_fail(x, "set an extended attribute of", e);
	}
	return 0;
}

/*
 * Applies the owner to `name` in `dir`, or to `dir` itself if `name` is "". As in Docker, only the
 * low 32 bits of an ID count, and -1 changes nothing.
 */
static int extract_own(const struct tar_extract *x, int dir, const char *name,
		       const struct tar_member *m, struct err *e)
{
	if (x->o.owners && fchownat(dir, name, (uid_t)m->uid, (gid_t)m->gid,
				    AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) < 0)
		return extract_fail(x, "set the owner of", e);
	return 0;
}

static mode_t extract_mode(const struct tar_extract *x, const struct tar_member *m)
{
	mode_t mode = m->mode & 07777;

	if (x->o.owners || m->type == TAR_DIRECTORY)
		return mode;
	if (m->uid != geteuid())
		mode &= ~(mode_t)S_ISUID;
	return m->gid != getegid() ? mode & ~(mode_t)S_ISGID : mode;
}

static int extract_directory(struct tar_extract *x, const struct tar_member *m, struct err *e)
{
	struct extract_dir d = {-1, x->path.len, true, extract_mode(x, m), m->mtime};
	int type = extract_check(x, true, e), rc;

	if (type < 0)
		return type;
	if (type && type != S_IFDIR && unlinkat(x->parent, x->name, 0) < 0)
		return extract_fail(x, "replace", e);
	if (type != S_IFDIR && mkdirat(x->parent, x->name, 0700) < 0 && errno != EEXIST)
		return extract_fail(x, "create directory", e);
	d.fd = openat(x->parent, x->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (d.fd < 0)
		return extract_fail(x, "open directory", e);
	/* Leave /proc and the like unchanged and off the stack, so open_dir() can refuse them. */
	if (tar_is_kernel_fs(d.fd)) {
		close(d.fd);
		return 0;
	}
	rc = extract_dir_enter(x, &d, e);
	if (rc == 0)
		rc = extract_own(x, d.fd, "", m, e);
	/* A user other than root needs write permission until the directory is complete. */
	if (rc == 0 && fchmod(d.fd, d.mode | S_IRWXU) < 0)
		rc = extract_fail(x, "set the mode of", e);
	return rc < 0 ? rc : extract_xattrs(x, d.fd, m, e);
}

static int extract_file(struct tar_extract *x, struct err *e)
{
	int rc = extract_check(x, false, e); /* fails before the content is transferred */

	if (rc < 0)
		return rc;
	x->file = openat(x->parent, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
	if (x->file < 0 && errno == EOPNOTSUPP) {
		extract_draft_name(x);
		x->file =
			openat(x->parent, x->draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	}
	return x->file < 0 ? extract_fail(x, "create", e) : 0;
}

/* Links the unnamed file into its directory. Returns 0, or -1 and sets errno. */
static int extract_link_file(const struct tar_extract *x, const char *name)
{
	char path[40];

	(void)snprintf(path, sizeof path, "/proc/self/fd/%d", x->file);
	return linkat(AT_FDCWD, path, x->parent, name, AT_SYMLINK_FOLLOW);
}

int tar_extract_commit(struct tar_extract *x, const struct tar_member *m, struct err *e)
{
	const struct timespec times[] = {m->mtime, m->mtime};
	/* The order matters: chown() clears setuid and capabilities, and an ACL changes the mode.
	 */
	int rc = extract_own(x, x->file, "", m, e);

	if (rc == 0)
		rc = extract_xattrs(x, x->file, m, e);
	if (rc == 0 && (fchmod(x->file, extract_mode(x, m)) < 0 || futimens(x->file, times) < 0))
		rc = extract_fail(x, "set the mode and time of", e);
	if (rc < 0)
		return rc;
	if (!*x->draft && extract_link_file(x, x->name) < 0) {
		extract_draft_name(x);
		if (extract_link_file(x, x->draft) < 0)
			return extract_fail(x, "create", e);
	}
	if (close(TAKE_FD(x->file)) < 0)
		return extract_fail(x, "write", e);
	rc = *x->draft ? extract_publish(x, e) : 0;
	if (rc == 0)
		*x->draft = '\0';
	return rc;
}

static int extract_clean(const char *name, struct buf *ret, struct err *e)
{
	if (!tar_path_clean(name, ret))
		return err_set(e, -EINVAL,
			       "the archive's path \"%.200s\" is outside of the destination", name);
	if (buf_status(ret) < 0)
		return err_set(e, -ENAMETOOLONG, "the archive's path \"%.200s\" is too long", name);
	return 0;
}

/* Applies the mode and time to a draft that is not open. */
static int extract_draft_finish(const struct tar_extract *x, const struct tar_member *m, bool link,
				struct err *e)
{
	const struct timespec times[] = {m->mtime, m->mtime};

	if ((!link && fchmodat(x->parent, x->draft, extract_mode(x, m), AT_SYMLINK_NOFOLLOW) < 0) ||
	    utimensat(x->parent, x->draft, times, AT_SYMLINK_NOFOLLOW) < 0)
		return extract_fail(x, "set the mode and time of", e);
	return 0;
}

/*
 * Applies a hard link's header to the file, as Docker does. An owner that is already right is not
 * set again, which would clear the file's capabilities.
 */
static int extract_hardlink_finish(const struct tar_extract *x, const struct tar_member *m,
				   struct err *e)
{
	struct stat st;
	int rc = 0;

	if (fstatat(x->parent, x->draft, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return extract_fail(x, "create", e);
	if (st.st_uid != (uid_t)m->uid || st.st_gid != (gid_t)m->gid)
		rc = extract_own(x, x->parent, x->draft, m, e);
	return rc < 0 ? rc : extract_draft_finish(x, m, S_ISLNK(st.st_mode), e);
}

static int extract_hardlink(struct tar_extract *x, const struct tar_member *m, struct err *e)
{
	auto_buf target = BUF_INIT(PATH_MAX - 1);
	auto_close int dir = -1;
	int rc = extract_clean(str_or_empty(m->link), &target, e);
	char *slash;

	if (rc < 0)
		return rc;
	slash = target.len ? strrchr(target.p, '/') : NULL;
	if (slash)
		*slash = '\0';
	dir = x->o.open_dir(x->o.arg, slash ? target.p : "", false);
	if (dir < 0 ||
	    linkat(dir, slash ? slash + 1 : buf_text(&target), x->parent, x->draft, 0) < 0)
		return err_code(e, dir < 0 ? dir : -errno, "cannot link %.200s to %.200s",
				x->path.p, str_or_empty(m->link));
	return x->o.owners ? extract_hardlink_finish(x, m, e) : 0;
}

/* Creates a symbolic link, device or FIFO, none of which can be opened to set its metadata. */
static int extract_special(struct tar_extract *x, const struct tar_member *m, struct err *e)
{
	mode_t type = m->type == TAR_FIFO          ? S_IFIFO
		      : m->type == TAR_CHAR_DEVICE ? S_IFCHR
						   : S_IFBLK;
	bool link = m->type == TAR_SYMLINK;
	int rc = link ? symlinkat(str_or_empty(m->link), x->parent, x->draft)
		      : mknodat(x->parent, x->draft, type, m->device);

	rc = rc < 0 ? extract_fail(x, "create", e) : extract_own(x, x->parent, x->draft, m, e);
	return rc < 0 ? rc : extract_draft_finish(x, m, link, e);
}

static int extract_other(struct tar_extract *x, const struct tar_member *m, struct err *e)
{
	int rc;

	extract_draft_name(x);
	rc = m->type == TAR_HARDLINK ? extract_hardlink(x, m, e) : extract_special(x, m, e);
	if (rc == 0)
		rc = extract_publish(x, e);
	/* rename() also leaves the draft if both names are links to one file. */
	(void)unlinkat(x->parent, x->draft, 0);
	*x->draft = '\0';
	return rc;
}

int tar_extract_member(struct tar_extract *x, const struct tar_member *m, int *ret_fd,
		       struct err *e)
{
	int rc = extract_clean(m->name, &x->path, e);

	*ret_fd = -1;
	if (rc < 0)
		return rc;
	/* Like Docker, leave the destination's own owner and mode unchanged. */
	if (!x->path.len)
		return m->type == TAR_DIRECTORY
			       ? 0
			       : err_set(e, -EINVAL, "the archive has a file without a name");
	rc = extract_locate(x, e);
	if (rc < 0)
		return rc;
	if (m->type == TAR_DIRECTORY)
		return extract_directory(x, m, e);
	if (m->type != TAR_FILE)
		return extract_other(x, m, e);
	rc = extract_file(x, e);
	*ret_fd = x->file;
	return rc;
}
