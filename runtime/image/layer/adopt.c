/*
 * Adopting a directory as a layer. See adopt.h.
 *
 * Whiteouts and opaque directories follow layer.md in the OCI image specification. Those that hide
 * nothing are removed, so the tar does not depend on how a kernel happens to mark new directories.
 */
#include "runtime/image/layer/adopt.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/limits/daemon.h"
#include "base/limits/engine.h"
#include "base/limits/tar.h"
#include "base/tar/tar_walk.h"
#include "base/tar/tar.h"
#include "runtime/image/layer/merged.h"
#include "runtime/image/layer/recipe.h"
#include "runtime/image/layer/times.h"
#include "runtime/image/layer/tree_impl.h"

#define BLOCK (256u << 10)
#define WHITEOUT ".wh."
#define OVERLAY_XATTR "trusted.overlay."

struct adoption {
	const struct adopt_job *job;
	struct adopted result;
	struct tree tree; /* for lookups in the lower layers */
	struct digest *digest;
	struct recipe_writer *recipe;
	struct times_list times;
	struct buf path;      /* of the current file */
	struct buf header;    /* bytes of the tar that are not yet hashed */
	struct buf checked;   /* scratch space for tree_path() */
	struct xattrs xattrs; /* of the current file */
	struct tar_links links;
	size_t dir_bytes;
	uint64_t tar_bytes;
	char block[BLOCK];
	struct err *e;
};

static const char *path_of(const struct adoption *a)
{
	return buf_text(&a->path);
}

/* ---- The tar ---- */

static int tar_count(struct adoption *a, uint64_t n)
{
	a->tar_bytes += n;
	if (a->tar_bytes > (uint64_t)LIMIT_LAYER_BYTES)
		return err_set(a->e, -EMSGSIZE,
			       "at /%.200s the layer exceeds the size limit of %lld bytes (holes "
			       "count too)",
			       path_of(a), LIMIT_LAYER_BYTES);
	return 0;
}

static int tar_flush(struct adoption *a)
{
	size_t n = a->header.len;

	digest_add(a->digest, a->header.p, n);
	recipe_write_literal(a->recipe, a->header.p, n);
	buf_reset(&a->header);
	return tar_count(a, n);
}

/* Writes a header, after the checks that unpacking it would apply. */
static int tar_member(struct adoption *a, const struct tar_member *m)
{
	int rc = tree_path(m->name, &a->checked, a->e);

	if (rc < 0)
		return rc;
	if (++a->result.n_members > LIMIT_LAYER_ENTRIES)
		return err_set(a->e, -EMSGSIZE, "the layer has more than %d files",
			       LIMIT_LAYER_ENTRIES);
	if (tar_header_write(m, &a->header) < 0)
		return err_set(a->e, -EMSGSIZE, "the extended attributes of /%.200s are too large",
			       path_of(a));
	return tar_flush(a);
}

/* Writes the content of the current file. Its padding goes out with the next header. */
static int tar_content(struct adoption *a, int fd, uint64_t size)
{
	int rc = tar_count(a, size);

	/* Start writeback now, so that the sync before an image is published is short. */
	if (rc == 0 && size >= BLOCK)
		(void)sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
	for (uint64_t left = size; rc == 0 && left > 0;) {
		ssize_t n = read(fd, a->block, (size_t)MIN_OF(left, (uint64_t)BLOCK));

		if (n <= 0)
			return err_code(a->e, n < 0 ? -errno : -EIO, "cannot read /%s", path_of(a));
		digest_add(a->digest, a->block, (size_t)n);
		left -= (uint64_t)n;
		rc = cancel_check(a->job->cancel, a->e);
	}
	recipe_write_file(a->recipe, size, path_of(a));
	(void)tar_zeros_write(tar_padding(size), &a->header);
	a->result.size += (int64_t)size;
	return rc;
}

/* Returns the time that the file has in the tar. */
static time_t layer_time(const struct adoption *a, const struct stat *st)
{
	const int64_t *epoch_s = a->job->epoch_s;

	return epoch_s && st->st_mtim.tv_sec > *epoch_s ? *epoch_s : st->st_mtim.tv_sec;
}

static struct tar_member member_of(const struct adoption *a, const struct stat *st)
{
	struct tar_member m = tar_member_of(path_of(a), st);

	m.mtime.tv_sec = layer_time(a, st);
	m.xattrs = a->xattrs.v;
	m.n_xattrs = a->xattrs.n;
	return m;
}

/* ---- Extended attributes ---- */

/* Removes an attribute from `fd`, or from `path` if that is not NULL. */
static int xattr_remove(struct adoption *a, int fd, const char *path, const char *name)
{
	if (strcmp(name, OVERLAY_XATTR "redirect") == 0 ||
	    strcmp(name, OVERLAY_XATTR "metacopy") == 0)
		return err_set(a->e, -EINVAL,
			       "/%.200s refers to a file of a lower layer: the overlay was not "
			       "mounted with " ADOPT_OVERLAY_OPTIONS,
			       path_of(a));
	if ((path ? lremovexattr(path, name) : fremovexattr(fd, name)) == 0)
		return 0;
	/* A security module labels every file, also an unpacked one. */
	if (strncmp(name, "security.", strlen("security.")) == 0)
		return 0;
	return err_sys(a->e, "cannot remove extended attribute %s from /%s", name, path_of(a));
}

/*
 * Removes the attributes that a layer cannot have, and lists the others in `a->xattrs`. A file that
 * cannot be opened is given as `path`, and keeps none.
 */
static int xattrs_adopt(struct adoption *a, int fd, const char *path, bool keep_allowed)
{
	struct xattrs *x = &a->xattrs;
	int rc = xattrs_read(x, fd, path, tree_xattr_allowed);

	if (rc == -EMSGSIZE)
		return err_set(a->e, rc, "the extended attributes of /%.200s are too large",
			       path_of(a));
	if (rc < 0)
		return err_code(a->e, rc, "cannot read the extended attributes of /%s", path_of(a));
	for (size_t at = 0; rc == 0 && at < x->names_len; at += strlen(x->names + at) + 1)
		if (!keep_allowed || !tree_xattr_allowed(x->names + at))
			rc = xattr_remove(a, fd, path, x->names + at);
	if (!keep_allowed)
		x->n = 0;
	xattrs_sort(x);
	return rc;
}

/* ---- Files ---- */

/* Returns the type of the file that the lower layers have at the current path, 0 or -errno. */
static int type_below(struct adoption *a)
{
	auto_close int fd = tree_lookup_lower(&a->tree, path_of(a));
	struct stat st;

	if (fd == -ENOENT)
		return 0;
	if (fd < 0 || fstat(fd, &st) < 0)
		return err_code(a->e, fd < 0 ? fd : -errno,
				"cannot look up /%s in the lower layers", path_of(a));
	return (int)(st.st_mode & S_IFMT);
}

/* Handles a whiteout, or a socket, which a tar cannot hold but which may hide a lower file. */
static int adopt_absent(struct adoption *a, int dir, const char *name, bool is_whiteout)
{
	size_t dir_len = a->path.len - strlen(name);
	auto_free char *marker = xasprintf("%.*s" WHITEOUT "%s", (int)dir_len, path_of(a), name);
	const struct create_target target = {&tree_rules, dir, name, path_of(a)};
	int below = type_below(a), rc;

	if (below < 0)
		return below;
	if ((!below || !is_whiteout) && unlinkat(dir, name, 0) < 0)
		return err_sys(a->e, "cannot remove /%s", path_of(a));
	if (!below)
		return 0;
	rc = is_whiteout ? 0 : create_entry(&target, TREE_WHITEOUT, CREATE_EXCLUSIVE, NULL, a->e);
	if (rc < 0)
		return rc;
	return tar_member(a, &(struct tar_member){.name = marker, .type = TAR_FILE});
}

/* The header repeats the file's capabilities, because Docker's chown of the link clears them. */
static int adopt_link_member(struct adoption *a, int dir, const char *name, const struct stat *st,
			     const char *target)
{
	auto_free char *path = xasprintf("/proc/self/fd/%d/%s", dir, name);
	char value[XATTR_CAPABILITY_MAX];
	ssize_t n = lgetxattr(path, XATTR_CAPABILITY, value, sizeof value);
	const struct file_xattr capability = {XATTR_CAPABILITY, value, n > 0 ? (size_t)n : 0};
	struct tar_member m = member_of(a, st);

	if (n < 0 && errno != ENODATA && errno != ENOTSUP)
		return err_sys(a->e, "cannot read the capabilities of /%s", path_of(a));
	m.type = TAR_HARDLINK;
	m.link = target;
	m.xattrs = &capability;
	m.n_xattrs = n > 0;
	return tar_member(a, &m);
}

/* Writes a hard link if the file was written before, and returns 1. Otherwise remembers it. */
static int adopt_hardlink(struct adoption *a, int dir, const char *name, const struct stat *st)
{
	const char *first = tar_links_note(&a->links, st, path_of(a));

	if (first) {
		int rc = adopt_link_member(a, dir, name, st, first);

		return rc < 0 ? rc : 1;
	}
	if (a->links.full)
		return err_set(a->e, -EMSGSIZE,
			       "too many hard-linked files: at /%.200s their paths exceed %u bytes",
			       path_of(a), LIMIT_LINKED_TEXT);
	return 0;
}

static int adopt_regular(struct adoption *a, int dir, const char *name, const struct stat *st)
{
	auto_close int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NOATIME | O_CLOEXEC);
	struct tar_member m;
	int rc = fd < 0 ? err_sys(a->e, "cannot open /%s", path_of(a))
			: xattrs_adopt(a, fd, NULL, true);

	if (rc < 0)
		return rc;
	m = member_of(a, st);
	m.size = st->st_size;
	rc = tar_member(a, &m);
	return rc < 0 ? rc : tar_content(a, fd, (uint64_t)st->st_size);
}

/* Handles a symbolic link, a device or a FIFO. */
static int adopt_special(struct adoption *a, int dir, const char *name, const struct stat *st)
{
	auto_free char *path = xasprintf("/proc/self/fd/%d/%s", dir, name);
	int rc = xattrs_adopt(a, -1, path, false);
	struct tar_member m = member_of(a, st);

	if (rc == 0 && S_ISLNK(st->st_mode)) {
		ssize_t n = readlinkat(dir, name, a->block, PATH_MAX);

		if (n < 0)
			return err_sys(a->e, "cannot read symbolic link /%s", path_of(a));
		a->block[n] = '\0';
		m.link = a->block;
	}
	return rc < 0 ? rc : tar_member(a, &m);
}

static int adopt_content(struct adoption *a, int dir);

static int adopt_opaque(struct adoption *a, int fd)
{
	auto_free char *marker = xasprintf("%s/" WHITEOUT WHITEOUT ".opq", path_of(a));
	int rc = type_below(a);

	if (rc != S_IFDIR)
		return MIN_OF(rc, 0);
	rc = tree_set_opaque(fd, path_of(a), a->e);
	return rc < 0 ? rc : tar_member(a, &(struct tar_member){.name = marker, .type = TAR_FILE});
}

static int adopt_dir(struct adoption *a, int dir, const char *name, const struct stat *st)
{
	auto_close int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	auto_free char *member_name = xasprintf("%s/", path_of(a));
	struct tar_member m;
	int opaque, rc;

	if (fd < 0)
		return err_sys(a->e, "cannot open directory /%s", path_of(a));
	a->dir_bytes += sizeof(struct timespec) + a->path.len + 1; /* as tree_dir() counts */
	if (a->dir_bytes > LIMIT_LAYER_HEADERS)
		return err_set(a->e, -EMSGSIZE, "the layer has too many directories");
	opaque = tree_is_opaque(fd);
	if (opaque < 0)
		return err_code(a->e, opaque, "cannot read directory /%s", path_of(a));
	rc = xattrs_adopt(a, fd, NULL, true);
	m = member_of(a, st);
	m.name = member_name;
	if (rc == 0)
		rc = tar_member(a, &m);
	if (rc == 0 && opaque)
		rc = adopt_opaque(a, fd);
	return rc < 0 ? rc : adopt_content(a, fd);
}

/* Lists the file if unpacking the tar would give it another time. */
static int adopt_time(struct adoption *a, int dir, const char *name, const struct stat *st)
{
	const struct timespec tar =
		tree_mtime((struct timespec){.tv_sec = layer_time(a, st)}, S_ISLNK(st->st_mode));

	if (st->st_mtim.tv_sec != tar.tv_sec || st->st_mtim.tv_nsec != 0) {
		times_add(&a->times, &(struct times_entry){path_of(a), S_ISDIR(st->st_mode),
							   st->st_mtim, tar.tv_sec});
		a->result.n_times++;
	}
	/* A directory's time may have changed since `st`, through the removal of an entry. */
	if (S_ISDIR(st->st_mode) &&
	    utimensat(dir, name, (const struct timespec[]){st->st_atim, st->st_mtim},
		      AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(a->e, "cannot set the modification time of /%s", path_of(a));
	return 0;
}

static int adopt_name(struct adoption *a, int dir, const char *name)
{
	struct stat st;
	int rc = 0;

	if (buf_addf(&a->path, "%s%s", a->path.len ? "/" : "", name) < 0)
		return err_set(a->e, -EINVAL, "the path of a file in /%.200s is too long",
			       path_of(a));
	if (strncmp(name, WHITEOUT, strlen(WHITEOUT)) == 0)
		return err_set(a->e, -EINVAL,
			       "file /%.200s cannot be stored in an image, because its name marks "
			       "a whiteout: remove or rename it in the same step",
			       path_of(a));
	if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(a->e, "cannot stat /%s", path_of(a));
	if (tree_is_whiteout(&st) || S_ISSOCK(st.st_mode))
		return adopt_absent(a, dir, name, !S_ISSOCK(st.st_mode));
	if (!S_ISDIR(st.st_mode) && st.st_nlink > 1)
		rc = adopt_hardlink(a, dir, name, &st);
	if (rc != 0)
		return rc < 0 ? rc : adopt_time(a, dir, name, &st);
	if (S_ISDIR(st.st_mode))
		rc = adopt_dir(a, dir, name, &st);
	else if (S_ISREG(st.st_mode))
		rc = adopt_regular(a, dir, name, &st);
	else
		rc = adopt_special(a, dir, name, &st);
	return rc < 0 ? rc : adopt_time(a, dir, name, &st);
}

/* Adopts the entries of a directory. tar_member() limits the depth of the recursion. */
static int adopt_content(struct adoption *a, int dir)
{
	const struct merged_view view = {.n = 1};
	size_t path_len = a->path.len;
	struct merged_names names;
	int rc = merged_read(&dir, &view, "", true, &names, NULL, a->e);

	for (size_t i = 0; rc == 0 && i < names.n; i++) {
		rc = cancel_check(a->job->cancel, a->e);
		if (rc == 0)
			rc = adopt_name(a, dir, names.v[i].name);
		buf_cut(&a->path, path_len);
	}
	merged_names_done(&names);
	return rc;
}

static int adopt_root(struct adoption *a, int root)
{
	int rc = tree_init(&a->tree, root, a->job->lowers, a->e);

	if (rc == 0)
		rc = xattrs_adopt(a, root, NULL, false);
	if (rc == 0)
		rc = recipe_writer_open(a->job->layer_dir, &a->recipe, a->e);
	if (rc == 0)
		rc = times_create(a->job->layer_dir, &a->times, a->e);
	if (rc == 0)
		rc = adopt_content(a, root);
	if (rc == 0)
		rc = times_finish(&a->times, a->e);
	if (rc < 0)
		return rc;
	(void)tar_zeros_write(TAR_END, &a->header);
	rc = tar_flush(a);
	digest_end(a->digest, a->result.diff_id);
	return rc < 0 ? rc : recipe_end(a->recipe, a->e);
}

int layer_adopt(const struct adopt_job *job, struct adopted *ret, struct err *e)
{
	auto_close int root = openat(job->layer_dir, "diff", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	auto_free struct adoption *a = NULL;
	int rc;

	if (root < 0)
		return err_sys(e, "cannot open the layer's directory");
	a = xcalloc(1, sizeof *a);
	a->job = job;
	a->e = e;
	a->links.max_bytes = LIMIT_LINKED_TEXT;
	a->digest = digest_new();
	buf_init(&a->path, PATH_MAX);
	buf_init(&a->checked, PATH_MAX);
	buf_init(&a->header, LIMIT_TAR_HEADER);
	buf_init(&a->xattrs.values, LIMIT_TAR_HEADER);
	rc = adopt_root(a, root);
	if (rc == 0)
		*ret = a->result;
	tar_links_done(&a->links);
	recipe_writer_close(a->recipe);
	times_close(&a->times);
	digest_free(a->digest);
	tree_done(&a->tree);
	buf_done(&a->path);
	buf_done(&a->checked);
	buf_done(&a->header);
	xattrs_done(&a->xattrs);
	return rc;
}
