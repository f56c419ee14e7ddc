/*
 * Scanning volumes for changes. See changes.h.
 *
 * A write through mmap() sets the ctime only when it makes a clean page dirty. A sync cleans all
 * pages, so a file is settled if its ctime precedes the latest sync by LIMIT_SCAN_MARGIN_MS. The
 * margin covers coarse timestamps, and direct I/O that is in flight.
 */
#include "agent/mover/files/changes.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/vfs.h>
#include <time.h>

#include "agent/mover/files/host_sources.h"
#include "base/clock.h"
#include "base/crypt/crypto.h"
#include "base/file.h"
#include "base/limits/snapshot.h"
#include "base/str.h"

#define MARGIN_NS (LIMIT_SCAN_MARGIN_MS * NS_PER_MS)
#define BOOT_ID_LEN 40

struct change_digest {
	uint8_t bytes[16];
};

struct walking {
	const struct scan *scan;
	const struct scan_state *old;
	struct scan_state seen;
	size_t capacity, files, name_bytes;
	bool trusted; /* every write to the current file system changes the ctime */
	bool on_host; /* it is in a host path */
	/* A file's digest covers this, up to the end of the path. */
	struct {
		int64_t inode, size, ctime;
		char path[LIMIT_SCAN_PATH + 1];
	} key;
};

struct saved_changes {
	char boot_id[BOOT_ID_LEN];
	int64_t settled_ns, boot_ns;
	uint64_t n; /* digests that follow */
};

static int64_t timespec_ns(struct timespec t)
{
	return t.tv_sec * NS_PER_SEC + t.tv_nsec;
}

static int64_t boot_wall_ns(void)
{
	struct timespec up;

	(void)clock_gettime(CLOCK_BOOTTIME, &up);
	return clock_wall_ns() - timespec_ns(up);
}

/* After a step back, a write can get a ctime that precedes the sync, or one that was seen. */
static void changes_check_clock(struct scan_state *c)
{
	if (boot_wall_ns() < c->boot_ns - MARGIN_NS / 2)
		scan_state_done(c);
}

/* Others, such as tmpfs and ZFS, do not set the ctime when a mapped page becomes dirty. */
static bool stamps_mapped_writes(const struct statfs *fs)
{
	return fs->f_type == EXT4_SUPER_MAGIC || fs->f_type == XFS_SUPER_MAGIC ||
	       fs->f_type == BTRFS_SUPER_MAGIC || fs->f_type == F2FS_SUPER_MAGIC;
}

static int digest_order(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct change_digest));
}

static void changes_sort(struct scan_state *c)
{
	if (!c->sorted && c->n)
		qsort(c->v, c->n, sizeof *c->v, digest_order);
	c->sorted = true;
}

/* Sets `changed` and `settled` from `st`, and returns the digest. */
static struct change_digest file_compare(struct walking *w, struct scanned_file *f)
{
	uint8_t hash[SHA256_LEN];
	struct change_digest d;

	w->key.inode = (int64_t)f->st.st_ino;
	w->key.size = f->st.st_size;
	w->key.ctime = timespec_ns(f->st.st_ctim);
	crypto_sha256(&w->key, (size_t)(strchr(w->key.path, '\0') - (char *)&w->key), hash);
	memcpy(&d, hash, sizeof d);
	f->settled = w->trusted && w->key.ctime < w->seen.settled_ns;
	f->changed = !w->old->n || !bsearch(&d, w->old->v, w->old->n, sizeof d, digest_order);
	return d;
}

/*
 * The name may have been replaced by a device, so its type is checked before it is opened. The name
 * "" stands for `dir` itself, which may then be any file.
 */
static int file_open(int dir, const char *name, struct stat *ret)
{
	auto_close int handle =
		*name ? open_below(dir, name, O_PATH) : fcntl(dir, F_DUPFD_CLOEXEC, 0);
	char path[40];
	int fd;

	if (handle < 0 || fstat(handle, ret) < 0)
		return handle < 0 ? handle : -errno;
	if (!S_ISREG(ret->st_mode) && !S_ISDIR(ret->st_mode))
		return TAKE_FD(handle);
	(void)snprintf(path, sizeof path, "/proc/self/fd/%d", handle);
	fd = open(path, O_RDONLY | O_NOATIME | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	/* A write() sets the ctime when it begins. This waits for the lock of one that is slow. */
	if (S_ISREG(ret->st_mode) && lseek(fd, 0, SEEK_DATA) > 0)
		(void)lseek(fd, 0, SEEK_SET);
	return fd;
}

static int file_walk(struct walking *w, const struct scanned_file *dir, const char *name,
		     struct err *e);

static int directory_walk(struct walking *w, struct scanned_file *f, struct err *e)
{
	const struct scan *s = w->scan;
	char *end = strchr(w->key.path, '\0');
	size_t room = sizeof w->key.path - (size_t)(end - w->key.path);
	auto_dir_names names = {0};
	int rc = dir_names_read(f->fd, LIMIT_SCAN_NAMES - w->name_bytes, &names);

	if (rc == -EMSGSIZE)
		return err_set(e, rc, "the names in %.300s exceed %u MiB; use more directories",
			       f->path, LIMIT_SCAN_NAMES >> 20);
	if (rc < 0)
		return err_code(e, rc, "cannot list %.300s", f->path);
	w->files += names.n;
	if (w->files > LIMIT_SCAN_FILES)
		return err_set(e, -E2BIG, "the volumes have more than %u files", LIMIT_SCAN_FILES);
	f->names = &names;
	w->name_bytes += names.text.len;
	rc = s->visit(s->arg, f, e);
	for (size_t i = 0; rc == 0 && i < names.n; i++) {
		if ((size_t)snprintf(end, room, "/%s", names.v[i]) >= room)
			rc = err_set(e, -ENAMETOOLONG,
				     "the path %.200s... exceeds %u bytes; shorten or remove it",
				     f->path, LIMIT_SCAN_PATH);
		else
			rc = file_walk(w, f, names.v[i], e);
		*end = '\0';
	}
	w->name_bytes -= names.text.len;
	if (rc == 0 && s->leave)
		rc = s->leave(s->arg, f, e);
	f->names = NULL;
	return rc;
}

static void digest_add(struct walking *w, struct change_digest d)
{
	if (w->seen.n == w->capacity) {
		w->capacity = MAX_OF(w->old->n, w->capacity) * 5 / 4 + 1024;
		w->seen.v = xreallocarray(w->seen.v, w->capacity, sizeof d);
	}
	w->seen.v[w->seen.n++] = d;
}

/* A file is examined before it is read, so a change in between shows in the next scan. */
static int file_walk(struct walking *w, const struct scanned_file *dir, const char *name,
		     struct err *e)
{
	struct scanned_file f = {
		.path = w->key.path, .name = path_last_name(name), .fd = -1, .dir = dir->fd};
	int rc =
		fstatat(dir->fd, name, &f.st, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) < 0 ? -errno : 0;
	struct change_digest d = file_compare(w, &f);
	auto_close int fd = -1;

	if (rc == 0 && (f.changed || S_ISDIR(f.st.st_mode))) {
		f.fd = fd = file_open(dir->fd, name, &f.st);
		rc = MIN_OF(fd, 0);
		d = file_compare(w, &f);
	}
	if (rc == -ENOENT && (w->scan->mode == SCAN_LIVE || w->scan->mode == SCAN_AGAIN))
		return 0;
	f.spared = w->on_host && *name &&
		   (rc == -EXDEV || (rc == 0 && S_ISDIR(f.st.st_mode) &&
				     host_sources_spare(w->scan->sources, name, &f.st)));
	if (f.spared) {
		rc = w->scan->visit(w->scan->arg, &f, e);
		return MIN_OF(rc, 0);
	}
	if (rc == -EXDEV)
		return err_set(e, rc, "%.300s is a mount point; unmount it", f.path);
	if (rc < 0)
		return err_code(e, rc, "cannot read %.300s", f.path);
	f.displaced = dir->displaced || (dir->changed && f.changed);
	rc = cancel_check(w->scan->cancel, e);
	if (rc == 0)
		rc = S_ISDIR(f.st.st_mode) ? directory_walk(w, &f, e)
					   : w->scan->visit(w->scan->arg, &f, e);
	if (rc == 0 && f.settled)
		digest_add(w, d);
	return MIN_OF(rc, 0);
}

/* Notes how far the file system of `fd` can be trusted, and syncs it for a live scan. */
static int file_system_enter(struct walking *w, int fd, const char *path, struct err *e)
{
	struct statfs fs;

	if (fd < 0 || fstatfs(fd, &fs) < 0)
		return err_sys(e, "cannot open %.300s", path);
	w->trusted = w->scan->mode == SCAN_IDLE || stamps_mapped_writes(&fs);
	return w->scan->mode == SCAN_LIVE && syncfs(fd) < 0 ? err_sys(e, "cannot sync %.300s", path)
							    : 0;
}

/* Walks a host path as if it were NAME/_data. */
static int source_walk(struct walking *w, const struct strmap_entry *source, struct err *e)
{
	auto_free char *name = volume_dir_name(source->key);
	auto_close int handle = open(source->value, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	struct stat st = {0};
	auto_close int fd = handle < 0 ? -errno : file_open(handle, "", &st);

	if (fd < 0 || (!S_ISDIR(st.st_mode) && !S_ISREG(st.st_mode)))
		return err_code(e, fd < 0 ? fd : -ESTALE, "cannot read the host path %.300s",
				source->key);
	if (file_system_enter(w, fd, source->key, e) < 0)
		return e->code;
	w->on_host = true;
	(void)snprintf(w->key.path, sizeof w->key.path, "%s/_data", name);
	return file_walk(w, &(struct scanned_file){.fd = fd}, "", e);
}

/* A removal or an import first renames the directory, and then empties it. */
static int volume_walk(struct walking *w, int root, const char *name, struct err *e)
{
	auto_free char *dir = volume_dir_name(name), *top = xasprintf("%s/_data", dir);
	struct stat before, after;
	int rc;

	if (fstatat(root, top, &before, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot read %s", top);
	(void)snprintf(w->key.path, sizeof w->key.path, "%s", top);
	rc = file_walk(w, &(struct scanned_file){.fd = root}, top, e);
	if (rc == 0 &&
	    (fstatat(root, top, &after, AT_SYMLINK_NOFOLLOW) < 0 || after.st_ino != before.st_ino))
		return err_set(e, -ESTALE, "volume %s was removed or replaced meanwhile", name);
	return rc;
}

int changes_scan(struct scan_state *c, const struct scan *s, struct err *e)
{
	auto_close int root = open(s->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct walking w = {.scan = s, .old = c};
	bool continues = s->mode == SCAN_AGAIN || s->mode == SCAN_FROZEN;
	int rc = 0;

	if (root < 0)
		return err_sys(e, "cannot open %s", s->dir);
	changes_check_clock(c);
	changes_sort(c);
	w.seen.boot_ns = continues ? c->boot_ns : boot_wall_ns();
	w.seen.settled_ns = continues ? c->settled_ns : clock_wall_ns() - MARGIN_NS;
	if (file_system_enter(&w, root, s->dir, e) < 0)
		return e->code;
	for (size_t i = 0; rc == 0 && i < s->volumes->n; i++)
		if (!s->sources || !volume_is_path(s->volumes->v[i].key))
			rc = volume_walk(&w, root, s->volumes->v[i].key, e);
	for (size_t i = 0; rc == 0 && s->sources && i < s->sources->real.n; i++)
		if (str_is_set(s->sources->real.v[i].value))
			rc = source_walk(&w, &s->sources->real.v[i], e);
	if (s->mode != SCAN_FROZEN) /* a frozen scan should neither begin nor end with this */
		changes_sort(&w.seen);
	scan_state_done(c);
	*c = w.seen;
	changes_check_clock(c);
	return rc;
}

void scan_state_done(struct scan_state *c)
{
	free(c->v);
	*c = (struct scan_state){0};
}

struct scan_state scan_state_dup(const struct scan_state *c)
{
	struct scan_state ret = *c;

	ret.v = c->n ? xmemdup(c->v, c->n * sizeof *c->v) : NULL;
	return ret;
}

/* ---- Storing ---- */

static bool boot_id_read(char ret[BOOT_ID_LEN])
{
	auto_close int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);

	return fd >= 0 && read(fd, ret, BOOT_ID_LEN) > 0;
}

int changes_save(const struct scan_state *c, const char *path, struct err *e)
{
	struct saved_changes head = {.settled_ns = c->settled_ns, .boot_ns = c->boot_ns, .n = c->n};
	auto_close int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	int rc = fd < 0 || !boot_id_read(head.boot_id) ? -errno
						       : file_write_fd(fd, &head, sizeof head);

	if (rc == 0)
		rc = file_write_bulk(fd, c->v, c->n * sizeof *c->v);
	return rc < 0 ? err_code(e, rc, "cannot write %s", path) : 0;
}

int changes_take(const char *path, struct scan_state *ret, struct err *e)
{
	auto_close int fd = open(path, O_RDONLY | O_CLOEXEC);
	char boot_id[BOOT_ID_LEN] = "";
	struct saved_changes head;

	if (unlink(path) < 0)
		return errno == ENOENT ? 0 : err_sys(e, "cannot remove %s", path);
	if (fd < 0 || read(fd, &head, sizeof head) != sizeof head || !boot_id_read(boot_id) ||
	    memcmp(boot_id, head.boot_id, BOOT_ID_LEN) != 0 ||
	    head.n > 2 * (uint64_t)LIMIT_SCAN_FILES)
		return 0;
	*ret = (struct scan_state){.v = xcalloc(head.n + 1, sizeof *ret->v),
				   .n = head.n,
				   .settled_ns = head.settled_ns,
				   .boot_ns = head.boot_ns};
	if (read(fd, ret->v, ret->n * sizeof *ret->v) != (ssize_t)(ret->n * sizeof *ret->v))
		scan_state_done(ret);
	return 0;
}
