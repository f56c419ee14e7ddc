/*
 * Archiving a file or directory that is shipped with a stack. See tar_ship.h.
 *
 * Any change to the bytes of an archive replaces the tasks that mount it at their next deployment.
 */
#include "base/tar/tar_ship.h"

#include <fcntl.h>
#include <limits.h>
#include <openssl/evp.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/fs/below.h"
#include "base/id.h"
#include "base/limits/ship.h"
#include "base/str.h"
#include "base/tar/tar.h"
#include "base/text/utf8.h"

#define PIECE_BYTES (256u << 10)
#define GIT_NAME ".git"
#define WHITEOUT_PREFIX ".wh."
/* A file that has been replaced by a FIFO or a terminal must have no effect when it is opened. */
#define OPEN_FLAGS (O_RDONLY | O_NONBLOCK | O_NOCTTY)

struct packer {
	struct tar_ship *ship;
	struct tar_ship_usage usage;
	EVP_MD_CTX *hash;
	struct buf pending; /* not yet hashed and written */
	struct buf path;    /* of the current member within the source */
	struct buf name;    /* the same within the archive */
	char *piece;
	int source; /* the source's directory; borrowed */
	bool is_directory;
	bool has_content; /* a member shows that the source is not a placeholder for data */
	struct err *e;
};

/* ---- The archive ---- */

/* Refuses the current member. `why` follows its name. */
static int member_refuse(const struct packer *k, const char *why)
{
	auto_free char *cut = xstrndup(buf_text(&k->path), MIN_OF(k->path.len, (size_t)150));
	auto_free char *name = utf8_repair(cut);

	for (char *c = name; *c; c++)
		if ((unsigned char)*c < ' ' || *c == 0x7f)
			*c = '?';
	return err_set(k->e, -EINVAL, "%s %s", *name ? name : "it", why);
}

/* Reports a failed system call on the current member. */
static int member_fail(const struct packer *k, int code)
{
	auto_free char *why = xasprintf("cannot be read: %s", strerror(-code));

	(void)member_refuse(k, why);
	return k->e->code = code == -EACCES ? -EINVAL : code;
}

static int pending_flush(struct packer *k)
{
	int rc = k->ship->out < 0 ? 0 : file_write_bulk(k->ship->out, k->pending.p, k->pending.len);

	if (EVP_DigestUpdate(k->hash, k->pending.p, k->pending.len) != 1)
		abort();
	buf_reset(&k->pending);
	return rc < 0 ? err_code(k->e, rc, "its archive cannot be written") : 0;
}

static int content_add(struct packer *k, const void *p, size_t n)
{
	(void)buf_add(&k->pending, p, n);
	return k->pending.len < PIECE_BYTES ? 0 : pending_flush(k);
}

/* Refuses a name that a layer cannot have. */
static int name_check(const struct packer *k)
{
	const char *path = buf_text(&k->path), *name = path_last_name(path);
	size_t depth = 0;

	for (const char *c = path; *c; c++)
		depth += *c == '/';
	if (depth > LIMIT_SHIP_DEPTH)
		return member_refuse(k, "is below too many directories; move it up");
	if (k->path.len > LIMIT_SHIP_PATH || strlen(name) > NAME_MAX)
		return member_refuse(k, "is too long a path; shorten it");
	if (str_has_prefix(name, WHITEOUT_PREFIX))
		return member_refuse(k, "starts with " WHITEOUT_PREFIX
					", which marks a deleted file in an image; rename it");
	return 0;
}

bool tar_ship_is_placeholder(const char *name)
{
	static const char *const placeholders[] = {".gitkeep", ".keep", ".gitignore", NULL};

	return str_is_one_of(name, placeholders);
}

/* Adds the header of the current member, and counts it with its content. */
static int header_add(struct packer *k, struct tar_member m)
{
	const size_t before = k->pending.len;

	if (name_check(k) < 0)
		return k->e->code;
	buf_reset(&k->name);
	(void)buf_addf(&k->name, "%s%s%s", k->ship->name, k->path.len ? "/" : "",
		       buf_text(&k->path));
	m.name = buf_text(&k->name);
	m.mode &= 0777; /* a setuid file would become root's */
	(void)tar_header_write(&m, &k->pending);
	k->usage.bytes +=
		k->pending.len - before + (uint64_t)m.size + tar_padding((uint64_t)m.size);
	if (++k->usage.files > LIMIT_SHIP_FILES)
		return err_set(k->e, -EINVAL,
			       "the stack would ship more than %u files; copy them into an image",
			       LIMIT_SHIP_FILES);
	if (k->usage.bytes > LIMIT_SHIP_BYTES)
		return err_set(k->e, -EINVAL,
			       "the stack would ship more than %u MiB; copy the files into an "
			       "image, or use a named volume for data",
			       LIMIT_SHIP_BYTES >> 20);
	if (!k->path.len) {
		k->has_content = m.type != TAR_DIRECTORY;
		k->is_directory = m.type == TAR_DIRECTORY;
	} else if (m.type != TAR_DIRECTORY && !tar_ship_is_placeholder(path_last_name(m.name))) {
		k->has_content = true;
	}
	return k->pending.len < PIECE_BYTES ? 0 : pending_flush(k);
}

static void packer_init(struct packer *k, struct tar_ship *s, struct err *e)
{
	const struct tar_member root = {
		.name = "./", .type = TAR_DIRECTORY, .mode = 0755, .comment = TAR_SHIP_COMMENT};

	*k = (struct packer){.ship = s,
			     .usage = *s->usage,
			     .hash = EVP_MD_CTX_new(),
			     .pending = BUF_INIT(SIZE_MAX / 2),
			     .path = BUF_INIT(SIZE_MAX / 2),
			     .name = BUF_INIT(SIZE_MAX / 2),
			     .piece = xmalloc(PIECE_BYTES),
			     .e = e};
	if (!k->hash || EVP_DigestInit_ex(k->hash, EVP_sha256(), NULL) != 1)
		abort();
	(void)tar_header_write(&root, &k->pending);
	k->usage.bytes += k->pending.len + TAR_END;
}

static void packer_done(struct packer *k)
{
	EVP_MD_CTX_free(k->hash);
	buf_done(&k->pending);
	buf_done(&k->path);
	buf_done(&k->name);
	free(k->piece);
}

static int packer_finish(struct packer *k)
{
	unsigned char sum[EVP_MAX_MD_SIZE];
	unsigned n;

	k->ship->absent = k->is_directory && !k->has_content;
	if (!k->has_content)
		return err_set(
			k->e, -EINVAL,
			"it is empty, and shipped files are read-only; " TAR_SHIP_DATA_ADVICE);
	(void)tar_zeros_write(TAR_END, &k->pending);
	if (pending_flush(k) < 0)
		return k->e->code;
	if (EVP_DigestFinal_ex(k->hash, sum, &n) != 1)
		abort();
	memcpy(k->ship->digest, TAR_SHIP_ALGORITHM, sizeof TAR_SHIP_ALGORITHM);
	hex_encode(sum, n, k->ship->digest + strlen(TAR_SHIP_ALGORITHM));
	*k->ship->usage = k->usage;
	return 0;
}

static bool path_is_in_git(const char *path)
{
	auto_free char *enclosed = xasprintf("/%s/", path);

	return strstr(enclosed, "/" GIT_NAME "/") != NULL;
}

static int source_name_check(const char *path, struct err *e)
{
	return path_is_in_git(path)
		       ? err_set(e, -EINVAL, GIT_NAME " is never shipped; remove the mount")
		       : 0;
}

/* ---- From a file system ---- */

static int file_add(struct packer *k, int fd)
{
	struct stat st;
	int rc;

	if (fstat(fd, &st) < 0)
		return member_fail(k, -errno);
	if (!S_ISREG(st.st_mode))
		return member_refuse(k, "has changed while it was read; try again");
	rc = header_add(
		k, (struct tar_member){.type = TAR_FILE, .mode = st.st_mode, .size = st.st_size});
	for (uint64_t left = (uint64_t)st.st_size; rc == 0 && left;) {
		ssize_t n = read(fd, k->piece, MIN_OF(left, (uint64_t)PIECE_BYTES));

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return n ? member_fail(k, -errno)
				 : member_refuse(k, "has changed while it was read; try again");
		left -= (uint64_t)n;
		rc = content_add(k, k->piece, (size_t)n);
	}
	(void)tar_zeros_write(tar_padding((uint64_t)st.st_size), &k->pending);
	return rc;
}

/* Returns whether a link's text leaves the source. The kernel stops at the first missing name. */
static bool target_escapes(const char *link, const char *target)
{
	size_t depth = 0;

	for (const char *c = link; *c; c++)
		depth += *c == '/';
	for (size_t n; *target; target += n + (target[n] == '/')) {
		n = strcspn(target, "/");
		if (n == 2 && str_has_prefix(target, "..")) {
			if (depth-- == 0)
				return true;
		} else if (n > 1 || (n == 1 && *target != '.')) {
			depth++;
		}
	}
	return false;
}

static int link_add(struct packer *k, int dir, const char *name)
{
	auto_close int reached = open_below_links(k->source, buf_text(&k->path), O_PATH);
	char target[PATH_MAX];
	ssize_t n = readlinkat(dir, name, target, sizeof target - 1);

	if (n < 0)
		return member_fail(k, -errno);
	target[n] = 0;
	if (reached == -EXDEV || *target == '/' ||
	    (reached < 0 && target_escapes(buf_text(&k->path), target)))
		return member_refuse(k,
				     "is a link that leads outside the directory; use a relative "
				     "link within it, or a copy");
	return header_add(k,
			  (struct tar_member){.type = TAR_SYMLINK, .mode = 0777, .link = target});
}

static int special_refuse(const struct packer *k)
{
	return member_refuse(k, "is a socket, FIFO or device; remove it, or mount an absolute path "
				"of the node");
}

static int directory_add(struct packer *k, int dir, mode_t mode);

static int entry_add(struct packer *k, int dir, const char *name)
{
	auto_close int fd = -1;
	struct stat st;

	if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return member_fail(k, -errno);
	if (S_ISLNK(st.st_mode))
		return link_add(k, dir, name);
	if (!S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode))
		return special_refuse(k);
	fd = open_below_mounts(dir, name, OPEN_FLAGS | (S_ISDIR(st.st_mode) ? O_DIRECTORY : 0));
	if (fd < 0)
		return member_fail(k, fd);
	return S_ISREG(st.st_mode) ? file_add(k, fd) : directory_add(k, fd, st.st_mode);
}

/* Adds the current member and its entries. name_check() limits the recursion. */
static int directory_add(struct packer *k, int dir, mode_t mode)
{
	const size_t len = k->path.len;
	auto_dir_names names = {0};
	int rc = dir_names_read(dir, (size_t)LIMIT_SHIP_FILES * (NAME_MAX + 1), &names);

	if (rc < 0)
		return rc == -EMSGSIZE
			       ? member_refuse(k, "has too many files; copy them into an image")
			       : member_fail(k, rc);
	rc = header_add(k, (struct tar_member){.type = TAR_DIRECTORY, .mode = mode});
	for (size_t i = 0; rc == 0 && i < names.n; i++) {
		if (strcmp(names.v[i], GIT_NAME) == 0)
			continue;
		(void)buf_adds(&k->path, len ? "/" : "");
		(void)buf_adds(&k->path, names.v[i]);
		rc = entry_add(k, dir, names.v[i]);
		buf_cut(&k->path, len);
	}
	return rc;
}

/* Opens a source, which may be on another mount or behind a link. */
static int source_open(int root, const char *path, int flags)
{
	int fd = open_below_mounts(root, path, flags);

	return fd == -ELOOP ? open_below_links(root, path, flags) : fd;
}

static int source_add(struct packer *k, int root, const char *path)
{
	auto_close int found = source_open(root, path, O_PATH);
	auto_close int fd = -1;
	struct stat st;

	k->ship->absent = found == -ENOENT;
	if (found == -ENOENT || found == -ENOTDIR)
		return member_refuse(k, "does not exist; " TAR_SHIP_DATA_ADVICE);
	if (found == -EXDEV || found == -ELOOP || found == -ENAMETOOLONG)
		return member_refuse(k,
				     "does not lead to a file within the stack's directory; use a "
				     "relative link within it, or a copy");
	if (found < 0 || fstat(found, &st) < 0)
		return member_fail(k, found < 0 ? found : -errno);
	if (!S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode))
		return special_refuse(k);
	fd = source_open(root, path, OPEN_FLAGS);
	if (fd < 0)
		return member_fail(k, fd);
	k->source = fd;
	return S_ISREG(st.st_mode) ? file_add(k, fd) : directory_add(k, fd, st.st_mode);
}

int tar_ship_path(struct tar_ship *s, int root, const char *path, struct err *e)
{
	CLEANUP(packer_done) struct packer k = {0};

	packer_init(&k, s, e);
	if (source_name_check(path, e) < 0 || source_add(&k, root, path) < 0)
		return e->code;
	return packer_finish(&k);
}

/* ---- From memory ---- */

#define MEMORY_DIRECTORY ((struct tar_member){.type = TAR_DIRECTORY, .mode = 0755})

/* Sorts as a walk does, which has the files of a directory before its next sibling. */
static int file_order(const void *a, const void *b)
{
	const unsigned char *x = (const unsigned char *)((const struct tar_ship_file *)a)->path;
	const unsigned char *y = (const unsigned char *)((const struct tar_ship_file *)b)->path;

	while (*x && *x == *y)
		x++, y++;
	return (*x == '/' ? 1 : 2 * *x) - (*y == '/' ? 1 : 2 * *y);
}

/* Adds a file, after those of its directories that the `previous` file is not in. */
static int memory_file_add(struct packer *k, const struct tar_ship_file *f, const char *previous)
{
	const char *path = f->path;
	const bool script = f->n >= 2 && memcmp(f->p, "#!", 2) == 0;

	for (const char *slash = path; (slash = strchr(slash, '/')); slash++) {
		const size_t n = (size_t)(slash - path);

		buf_reset(&k->path);
		(void)buf_add(&k->path, path, n);
		if (strcmp(previous, buf_text(&k->path)) == 0)
			return member_refuse(k, "is both a file and a directory; remove one");
		if (strncmp(previous, path, n + 1) != 0 && header_add(k, MEMORY_DIRECTORY) < 0)
			return k->e->code;
	}
	buf_reset(&k->path);
	(void)buf_adds(&k->path, path);
	if (header_add(k, (struct tar_member){.type = TAR_FILE,
					      .mode = script ? 0755 : 0644,
					      .size = (int64_t)f->n}) < 0 ||
	    (f->n && content_add(k, f->p, f->n) < 0))
		return k->e->code;
	return tar_zeros_write(tar_padding(f->n), &k->pending);
}

int tar_ship_files(struct tar_ship *s, const char *path, struct tar_ship_file *files, size_t n,
		   struct err *e)
{
	CLEANUP(packer_done) struct packer k = {0};
	const char *previous = "";

	packer_init(&k, s, e);
	if (source_name_check(path, e) < 0)
		return e->code;
	if (n > 1)
		qsort(files, n, sizeof *files, file_order);
	if (n > 1 && !*files[0].path)
		return member_refuse(&k, "is both a file and a directory; remove one");
	if (n && *files[0].path && header_add(&k, MEMORY_DIRECTORY) < 0)
		return e->code;
	for (size_t i = 0; i < n; i++) {
		if (path_is_in_git(files[i].path))
			continue;
		if (memory_file_add(&k, &files[i], previous) < 0)
			return e->code;
		previous = files[i].path;
	}
	return packer_finish(&k);
}
