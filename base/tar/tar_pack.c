/*
 * Archiving a file or a directory tree. See tar_pack.h.
 *
 * Each file is opened with O_PATH in its directory, examined, and then reopened through that
 * descriptor, so that it cannot be swapped for a link or a device in between.
 */
#include "base/tar/tar_pack.h"

#include <endian.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/capability.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/xattr.h>

#include "base/fs/below.h"
#include "base/limits/copy.h"
#include "base/limits/tar.h"
#include "base/tar/tar_decode.h"
#include "base/tar/tar_walk.h"

#define PIECE (128u << 10)     /* bytes of headers and small files that complete a piece */
#define SMALL_FILE (32u << 10) /* the largest file that is copied into a piece */
#define STEPS 4096             /* files examined for one piece */
#define EXTENTS 16384          /* of a sparse file; further holes are archived as zeros */
#define MQUEUE_MAGIC 0x19800202

/* A directory whose entries are being archived. */
struct pack_dir {
	int fd;
	dev_t device;
	struct dir_names names;
	size_t at;
	size_t path_len;
};

struct tar_pack {
	int source; /* -1 once it has been archived */
	dev_t hidden;
	struct buf path, piece;
	struct pack_dir dirs[LIMIT_COPY_DEPTH + 1];
	size_t depth, names_bytes;
	struct tar_links links;
	int file; /* the large file that ends the piece, or -1 */
	uint64_t file_len;
	bool ended;
	bool content_only;
	const int64_t *latest_s;
	int64_t (*map)(const void *arg, int64_t id, bool group);
	const void *map_arg;
	uint64_t content_len; /* of `file` in the archive, over all of its pieces */
	/* The rest is only for an exact copy. */
	bool (*xattr_wanted)(const char *name);
	struct xattrs xattrs;
	struct buf extents; /* struct tar_extent, if `file` has holes */
	size_t extents_sent;
};

bool tar_is_kernel_fs(int fd)
{
	static const unsigned long types[] = {
		PROC_SUPER_MAGIC,   SYSFS_MAGIC,  CGROUP_SUPER_MAGIC, CGROUP2_SUPER_MAGIC,
		DEVPTS_SUPER_MAGIC, MQUEUE_MAGIC, DEBUGFS_MAGIC,      TRACEFS_MAGIC,
		SECURITYFS_MAGIC,   BPF_FS_MAGIC, NSFS_MAGIC};
	struct statfs fs;

	if (fstatfs(fd, &fs) < 0)
		return false;
	for (size_t i = 0; i < ARRAY_LEN(types); i++)
		if ((unsigned long)fs.f_type == types[i])
			return true;
	return false;
}

int tar_reopen(int path_fd)
{
	char path[40];
	int fd;

	(void)snprintf(path, sizeof path, "/proc/self/fd/%d", path_fd);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	return fd < 0 ? -errno : fd;
}

struct tar_pack *tar_pack_new(int source, const char *name, dev_t hidden)
{
	struct tar_pack *p = xcalloc(1, sizeof *p);

	p->source = source;
	p->hidden = hidden;
	p->file = -1;
	buf_init(&p->path, PATH_MAX - 1);
	buf_init(&p->piece, 2 * PIECE);
	(void)buf_adds(&p->path, name);
	return p;
}

void tar_pack_content_only(struct tar_pack *p, const int64_t *latest_s)
{
	p->content_only = true;
	p->latest_s = latest_s;
}

void tar_pack_exact(struct tar_pack *p, bool (*wanted)(const char *name))
{
	p->xattr_wanted = wanted;
	p->piece.max += 2 * (size_t)LIMIT_TAR_HEADER; /* a header and a sparse file's map */
	buf_init(&p->xattrs.values, LIMIT_TAR_HEADER);
	buf_init(&p->extents, (EXTENTS + 1) * sizeof(struct tar_extent));
}

void tar_pack_map_ids(struct tar_pack *p, int64_t (*map)(const void *arg, int64_t id, bool group),
		      const void *arg)
{
	p->map = map;
	p->map_arg = arg;
}

static void pack_dir_leave(struct tar_pack *p)
{
	struct pack_dir *d = &p->dirs[--p->depth];

	p->names_bytes -= d->names.text.len;
	close(d->fd);
	dir_names_done(&d->names);
}

void tar_pack_free(struct tar_pack *p)
{
	if (!p)
		return;
	while (p->depth)
		pack_dir_leave(p);
	tar_links_done(&p->links);
	fd_close_at(&p->source);
	fd_close_at(&p->file);
	buf_done(&p->path);
	buf_done(&p->piece);
	buf_done(&p->extents);
	xattrs_done(&p->xattrs);
	free(p);
}

/* ---- Directories ---- */

static int pack_dir_enter(struct tar_pack *p, int path_fd, const struct stat *st, struct err *e)
{
	const char *path = buf_text(&p->path);
	struct pack_dir *d;
	int fd, rc;

	if (p->depth == ARRAY_LEN(p->dirs))
		return err_set(e, -ENAMETOOLONG, "%.200s is more than %d directories deep", path,
			       LIMIT_COPY_DEPTH);
	fd = openat(path_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? 0 : err_sys(e, "cannot read directory %.200s", path);
	d = &p->dirs[p->depth++];
	*d = (struct pack_dir){.fd = fd, .device = st->st_dev, .path_len = p->path.len};
	rc = dir_names_read(fd, LIMIT_COPY_NAMES - p->names_bytes, &d->names);
	p->names_bytes += d->names.text.len;
	if (rc == -ENOENT) /* it was removed in the meantime */
		return 0;
	if (rc == -EMSGSIZE)
		return err_set(e, rc,
			       "directory %.200s has too many files: their names exceed %u MiB; "
			       "copy them with tar instead",
			       path, LIMIT_COPY_NAMES >> 20);
	return rc < 0 ? err_code(e, rc, "cannot read directory %.200s", path) : 0;
}

/* ---- Members ---- */

/* Appends a small file's content, with zeros for what it has lost since its header was written. */
static int pack_small_file(struct tar_pack *p, int fd, size_t size, struct err *e)
{
	size_t padded = size + tar_padding(size), got = 0;
	ssize_t n = 1;
	char *to;

	if (buf_reserve(&p->piece, padded) < 0)
		abort(); /* a piece has room for one more member */
	to = p->piece.p + p->piece.len;
	while (got < size && (n = read(fd, to + got, size - got)) > 0)
		got += (size_t)n;
	if (n < 0)
		return err_sys(e, "cannot read %.200s", buf_text(&p->path));
	memset(to + got, 0, padded - got);
	p->piece.len += padded;
	return 0;
}

/* Maps the root user of version 3 capabilities, and returns their new size. Version 2 implies 0. */
static size_t pack_capability_map(const struct tar_pack *p, char *value)
{
	struct vfs_ns_cap_data caps;

	memcpy(&caps, value, sizeof caps);
	caps.rootid = htole32((uint32_t)p->map(p->map_arg, le32toh(caps.rootid), false));
	if (!caps.rootid)
		caps.magic_etc = htole32(VFS_CAP_REVISION_2 |
					 (le32toh(caps.magic_etc) & VFS_CAP_FLAGS_MASK));
	memcpy(value, &caps, sizeof caps);
	return caps.rootid ? XATTR_CAPS_SZ_3 : XATTR_CAPS_SZ_2;
}

/* Like Docker, archives only the extended attribute that holds the file's capabilities. */
static int pack_file(struct tar_pack *p, int path_fd, const struct stat *st, struct tar_member m,
		     struct err *e)
{
	char value[XATTR_CAPABILITY_MAX];
	struct file_xattr capability = {XATTR_CAPABILITY, value, 0};
	auto_close int fd = -1;
	ssize_t n;

	fd = tar_reopen(path_fd);
	if (fd < 0)
		return err_code(e, fd, "cannot read %.200s", m.name);
	n = fgetxattr(fd, XATTR_CAPABILITY, value, sizeof value);
	if (n < 0 && errno != ENODATA && errno != ENOTSUP && errno != EOVERFLOW)
		return err_sys(e, "cannot read the capabilities of %.200s", m.name);
	capability.n = n > 0 ? (size_t)n : 0;
	if (p->map && capability.n == XATTR_CAPS_SZ_3)
		capability.n = pack_capability_map(p, value);
	m.xattrs = &capability;
	m.n_xattrs = n > 0;
	/* A hard link repeats them, because Docker's chown of the link clears them. */
	m.link = tar_links_note(&p->links, st, m.name);
	if (m.link) {
		m.type = TAR_HARDLINK;
		return tar_header_write(&m, &p->piece);
	}
	m.size = st->st_size;
	(void)tar_header_write(&m, &p->piece);
	if (m.size <= SMALL_FILE)
		return pack_small_file(p, fd, (size_t)m.size, e);
	p->file = TAKE_FD(fd);
	p->content_len = p->file_len = (uint64_t)m.size;
	return 0;
}

/* ---- Members of an exact copy ---- */

/* Refuses a header that the parser would refuse. */
static int exact_header(struct tar_pack *p, const struct tar_member *m, struct err *e)
{
	size_t before = p->piece.len;

	if (tar_header_write(m, &p->piece) < 0 || p->piece.len - before > LIMIT_TAR_HEADER)
		return err_set(e, -EMSGSIZE, "the extended attributes of %.200s are too large",
			       m->name);
	return 0;
}

/* Lists the data of p->file. As GNU tar expects, the last extent ends at `size`, even if empty. */
static int exact_extents_find(struct tar_pack *p, int64_t size, struct buf *ret_map)
{
	for (int64_t end = 0, n = 1; end < size; n++) {
		int64_t at = lseek(p->file, end, SEEK_DATA);

		if (at < 0 && errno != ENXIO)
			return -errno;
		at = at < 0 ? size : MIN_OF(at, size);
		end = n < EXTENTS ? lseek(p->file, at, SEEK_HOLE) : size;
		end = end <= at ? size : MIN_OF(end, size);
		(void)buf_add(&p->extents, &(struct tar_extent){at, end - at},
			      sizeof(struct tar_extent));
		(void)buf_addf(ret_map, "%lld\n%lld\n", (long long)at, (long long)(end - at));
		p->content_len += (uint64_t)(end - at);
	}
	return 0;
}

/* Writes the header and the map of GNU's sparse format 1.0. Each extent is a piece of its own. */
static int exact_sparse_file(struct tar_pack *p, struct tar_member m, struct err *e)
{
	auto_buf lines = BUF_INIT(LIMIT_TAR_HEADER);
	auto_buf map = BUF_INIT(LIMIT_TAR_HEADER);
	int rc = exact_extents_find(p, m.size, &lines);

	if (rc < 0)
		return err_code(e, rc, "cannot read %.200s", m.name);
	(void)buf_addf(&map, "%zu\n%s", p->extents.len / sizeof(struct tar_extent),
		       buf_text(&lines));
	(void)tar_zeros_write(tar_padding(map.len), &map);
	m.sparse_size = m.size;
	m.size = (int64_t)(map.len + p->content_len);
	rc = exact_header(p, &m, e);
	return rc < 0 ? rc : buf_join(&p->piece, &map);
}

static int exact_next_extent(struct tar_pack *p, struct tar_piece *ret, struct err *e)
{
	const struct tar_extent *x = (const struct tar_extent *)p->extents.p + p->extents_sent++;

	*ret = (struct tar_piece){"", 0, p->file, (uint64_t)x->size, buf_text(&p->path)};
	return lseek(p->file, x->offset, SEEK_SET) < 0 ? err_sys(e, "cannot read %.200s", ret->name)
						       : 1;
}

static int exact_file(struct tar_pack *p, int path_fd, const struct stat *st, struct tar_member m,
		      struct err *e)
{
	auto_close int fd = tar_reopen(path_fd);
	int rc;

	if (fd < 0)
		return err_code(e, fd, "cannot read %.200s", m.name);
	m.size = st->st_size;
	if (m.size <= SMALL_FILE) {
		rc = exact_header(p, &m, e);
		return rc < 0 ? rc : pack_small_file(p, fd, (size_t)m.size, e);
	}
	p->file = TAKE_FD(fd);
	if (st->st_blocks < st->st_size / 512)
		return exact_sparse_file(p, m, e);
	p->content_len = p->file_len = (uint64_t)m.size;
	return exact_header(p, &m, e);
}

/* An O_PATH descriptor has no calls for attributes, so they are read by the file's last name. */
static int exact_member(struct tar_pack *p, int path_fd, const struct stat *st, struct tar_member m,
			struct err *e)
{
	const struct pack_dir *d = &p->dirs[p->depth - 1];
	auto_free char *path = xasprintf("/proc/self/fd/%d/%s", d->fd, d->names.v[d->at - 1]);
	const char *first = S_ISDIR(st->st_mode) ? NULL : tar_links_note(&p->links, st, m.name);
	int rc = xattrs_read(&p->xattrs, -1, path, p->xattr_wanted);

	if (rc < 0 && rc != -ENOENT) /* it may have been removed in the meantime */
		return err_code(e, rc, "cannot read the extended attributes of %.200s", m.name);
	if (p->links.full)
		return err_set(e, -EMSGSIZE,
			       "there are too many hard links: their paths exceed %u MiB; copy the "
			       "files with tar instead",
			       LIMIT_COPY_LINKS >> 20);
	m.mtime = st->st_mtim;
	m.nanoseconds = true;
	m.xattrs = p->xattrs.v;
	m.n_xattrs = p->xattrs.n;
	if (first) {
		m.type = TAR_HARDLINK;
		m.link = first;
	}
	rc = m.type == TAR_FILE ? exact_file(p, path_fd, st, m, e) : exact_header(p, &m, e);
	return rc == 0 && S_ISDIR(st->st_mode) ? pack_dir_enter(p, path_fd, st, e) : rc;
}

/* ---- The walk ---- */

/* Returns whether the file is the top of a mount whose content is left out. */
static bool pack_is_hidden(const struct tar_pack *p, int path_fd, const struct stat *st)
{
	return p->depth && st->st_dev != p->dirs[p->depth - 1].device &&
	       (st->st_dev == p->hidden || tar_is_kernel_fs(path_fd));
}

/* Archives the O_PATH descriptor `path_fd` under the name in p->path. */
static int pack_member(struct tar_pack *p, int path_fd, struct err *e)
{
	char target[PATH_MAX] = "";
	struct tar_member m;
	struct stat st;
	bool hidden;

	if (fstat(path_fd, &st) < 0)
		return err_sys(e, "cannot stat %.200s", buf_text(&p->path));
	if (S_ISDIR(st.st_mode) &&
	    (p->path.len ? p->path.p[p->path.len - 1] != '/' : !p->content_only))
		(void)buf_addc(&p->path, '/');
	if (buf_status(&p->path) < 0)
		return err_set(e, -ENAMETOOLONG, "a path below %.200s is longer than %d bytes",
			       buf_text(&p->path), PATH_MAX - 1);
	if (S_ISSOCK(st.st_mode))
		return 0;
	if (p->content_only && !p->depth)
		return pack_dir_enter(p, path_fd, &st, e);
	if (p->latest_s && st.st_mtim.tv_sec > *p->latest_s)
		st.st_mtim.tv_sec = *p->latest_s;
	m = tar_member_of(buf_text(&p->path), &st);
	m.link = target;
	if (p->map) {
		m.uid = p->map(p->map_arg, m.uid, false);
		m.gid = p->map(p->map_arg, m.gid, true);
	}
	hidden = pack_is_hidden(p, path_fd, &st);
	if (S_ISLNK(st.st_mode) && readlinkat(path_fd, "", target, sizeof target - 1) < 0)
		return err_sys(e, "cannot read symbolic link %.200s", m.name);
	if (p->xattr_wanted && p->depth && !hidden)
		return exact_member(p, path_fd, &st, m, e);
	if (S_ISREG(st.st_mode) && !hidden)
		return pack_file(p, path_fd, &st, m, e);
	(void)tar_header_write(&m, &p->piece);
	return S_ISDIR(st.st_mode) && !hidden ? pack_dir_enter(p, path_fd, &st, e) : 0;
}

static int pack_step(struct tar_pack *p, struct err *e)
{
	auto_close int path_fd = TAKE_FD(p->source);
	struct pack_dir *d;
	const char *name;

	if (path_fd >= 0)
		return pack_member(p, path_fd, e);
	if (!p->depth) {
		p->ended = true;
		return p->content_only ? 0 : tar_zeros_write(TAR_END, &p->piece);
	}
	d = &p->dirs[p->depth - 1];
	if (d->at == d->names.n) {
		pack_dir_leave(p);
		return 0;
	}
	name = d->names.v[d->at++];
	buf_cut(&p->path, d->path_len);
	(void)buf_adds(&p->path, name);
	path_fd = openat(d->fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	if (path_fd >= 0)
		return pack_member(p, path_fd, e);
	/* Skip a file that was removed since the directory was read. */
	return errno == ENOENT ? 0 : err_sys(e, "cannot open %.200s", buf_text(&p->path));
}

int tar_pack_next(struct tar_pack *p, struct tar_piece *ret, struct err *e)
{
	int rc = 0;

	if (p->ended)
		return 0;
	if (p->extents_sent < p->extents.len / sizeof(struct tar_extent))
		return exact_next_extent(p, ret, e);
	buf_reset(&p->extents);
	p->extents_sent = 0;
	buf_reset(&p->piece);
	(void)tar_zeros_write(tar_padding(p->content_len), &p->piece);
	fd_close_at(&p->file);
	p->content_len = p->file_len = 0;
	for (int i = 0; i < STEPS && rc == 0 && !p->ended && p->file < 0 && p->piece.len < PIECE;
	     i++)
		rc = pack_step(p, e);
	*ret = (struct tar_piece){buf_text(&p->piece), p->piece.len, p->file, p->file_len,
				  buf_text(&p->path)};
	return rc < 0 ? rc : 1;
}
