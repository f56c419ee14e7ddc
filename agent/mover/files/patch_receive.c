/*
 * The receiving side of patching: one thread sends the requests, and another writes the blocks. See
 * patch_impl.h. The list and the blocks come from another node.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "agent/mover/files/patch_impl.h"
#include "base/file.h"
#include "base/limits/swarm/passes.h"

struct patch_receiver {
	struct patching x;
	const struct patch_digests *digests;
	bool *chosen; /* for each file, whether it is patched */
};

/* ---- Digests ---- */

/* A file with several names is replaced (marks.h), and one that is mostly holes is not worth it. */
static bool file_is_patchable(const struct stat *st)
{
	return st->st_nlink == 1 && st->st_size >= LIMIT_PATCH_FILE_MIN &&
	       st->st_blocks * S_BLKSIZE >= st->st_size / 2;
}

static char *digests_path(const struct patch_digests *d, const struct stat *st)
{
	return xasprintf("%s/%" PRIu64, d->dir, (uint64_t)st->st_ino);
}

/* Computes the digests of `n` bytes of a file, which are at most a span. */
static int digests_compute(const struct patch_digests *d, int fd, uint64_t offset, size_t n,
			   uint8_t *ret)
{
	auto_free uint8_t *data = xmalloc(PATCH_READ);

	for (size_t at = 0; at < n; at += PATCH_READ) {
		size_t len = MIN_OF(n - at, PATCH_READ);
		int rc = patch_file_read(fd, data, len, offset + at);

		if (rc < 0)
			return rc;
		gmac_blocks(d->key, data, len, PATCH_BLOCK, ret + patch_digests_len(at));
	}
	return 0;
}

/* Returns how many bytes a file of that size has in the span at `offset`. */
static size_t span_len(off_t size, uint64_t offset)
{
	return offset < (uint64_t)size ? (size_t)MIN_OF((uint64_t)size - offset, PATCH_SPAN) : 0;
}

struct digesting {
	const struct patch_digests *digests;
	struct cancel *cancel;
};

/* The inode may have been another file's, so old digests are removed even if there are no new. */
static int digests_store(void *arg, const struct scanned_file *f, struct err *e)
{
	const struct digesting *g = arg;
	uint8_t digests[PATCH_SPAN_DIGESTS];
	auto_free char *path = NULL;
	auto_close int out = -1;
	int rc;

	if (!f->changed || !S_ISREG(f->st.st_mode) || f->st.st_size < LIMIT_PATCH_FILE_MIN)
		return 0;
	path = digests_path(g->digests, &f->st);
	if (unlink(path) < 0 && errno != ENOENT)
		return -errno;
	if (!file_is_patchable(&f->st))
		return 0;
	out = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	rc = out < 0 ? -errno : 0;
	for (uint64_t at = 0; rc == 0 && at < (uint64_t)f->st.st_size; at += PATCH_SPAN) {
		size_t n = span_len(f->st.st_size, at);

		rc = cancel_check(g->cancel, e);
		if (rc == 0)
			rc = digests_compute(g->digests, f->fd, at, n, digests);
		if (rc == 0)
			rc = file_write_bulk(out, digests, patch_digests_len(n));
	}
	return rc;
}

void patch_digests_update(struct patch_digests *d, const char *version,
			  const struct strmap *volumes, struct cancel *cancel)
{
	const struct scan scan = {.dir = version,
				  .volumes = volumes,
				  .mode = SCAN_IDLE,
				  .cancel = cancel,
				  .visit = digests_store,
				  .arg = &(struct digesting){d, cancel}};
	struct err ignored;

	d->current = dir_make(d->dir, 0700, &ignored) == 0 &&
		     changes_scan(&d->scan, &scan, &ignored) == 0;
}

/* ---- Requests ---- */

/* Blocks arrive meanwhile, but only for the spans that were requested before. */
static int file_request(struct patch_receiver *r, size_t index)
{
	const struct patch_file *f = &r->x.files.v[index];
	uint8_t digests[PATCH_SPAN_DIGESTS];
	struct stat st = {0};
	auto_close int fd = patch_file_open(&r->x, f, O_RDONLY, &st);
	auto_free char *path = digests_path(r->digests, &st);
	auto_close int stored = r->digests->current ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	int rc = MIN_OF(fd, 0);

	for (uint64_t at = 0; rc == 0 && at < f->size; at += PATCH_SPAN) {
		size_t n = span_len(st.st_size, at), len = patch_digests_len(n);

		rc = stored >= 0 ? patch_file_read(stored, digests, len, patch_digests_len(at))
				 : digests_compute(r->digests, fd, at, n, digests);
		if (rc == 0)
			rc = patch_record_write(&r->x, (struct patch_record){index, at, len});
		if (rc == 0)
			rc = patch_write(&r->x, digests, len);
	}
	return rc;
}

static void *requests_run(void *arg)
{
	struct patch_receiver *r = arg;
	struct patching *x = &r->x;

	patching_check(x, patch_write(x, r->digests->key, sizeof r->digests->key), NULL);
	for (size_t i = 0; i < x->files.n && !x->failed; i++)
		if (r->chosen[i])
			patching_check(x, file_request(r, i), &x->files.v[i]);
	patching_check(x, patch_record_write(x, (struct patch_record){.file = PATCH_END}), NULL);
	return NULL;
}

/* Chooses the files that rsync would compare, and returns their size. It gets all others. */
static uint64_t files_choose(struct patch_receiver *r)
{
	uint64_t bytes = 0;

	r->chosen = xcalloc(r->x.files.n + 1, sizeof *r->chosen);
	for (size_t i = 0; i < r->x.files.n && !r->x.failed; i++) {
		const struct patch_file *f = &r->x.files.v[i];
		struct stat st = {0};
		auto_close int fd = patch_file_open(&r->x, f, O_PATH, &st);

		r->chosen[i] =
			fd >= 0 && file_is_patchable(&st) &&
			((uint64_t)st.st_size != f->size || st.st_mtim.tv_sec != f->mtime.tv_sec ||
			 st.st_mtim.tv_nsec != f->mtime.tv_nsec);
		bytes += r->chosen[i] ? (uint64_t)st.st_size : 0;
	}
	return bytes;
}

/* ---- Blocks ---- */

/* Writes a block, or counts a span. The last one gives the file its size, and then its mtime. */
static int record_apply(struct patch_receiver *r, struct patch_file *f, int fd,
			const struct patch_record *record)
{
	const struct timespec times[] = {{.tv_nsec = UTIME_OMIT}, f->mtime};
	uint8_t block[PATCH_BLOCK];
	int rc;

	if (record->offset >= f->size ||
	    record->len > MIN_OF(f->size - record->offset, PATCH_BLOCK))
		return -EPROTO;
	if (record->len == 0) {
		if (++f->spans < (f->size + PATCH_SPAN - 1) / PATCH_SPAN)
			return 0;
		return ftruncate(fd, (off_t)f->size) < 0 || futimens(fd, times) < 0 ? -errno : 0;
	}
	rc = patch_read(&r->x, block, record->len);
	if (rc < 0)
		return rc;
	return lseek(fd, (off_t)record->offset, SEEK_SET) < 0
		       ? -errno
		       : file_write_fd(fd, block, record->len);
}

/* Applies the sender's records until PATCH_END or a failure. */
static void records_parse(struct patch_receiver *r)
{
	struct patching *x = &r->x;
	struct patch_file *f = NULL;
	auto_close int fd = -1;

	for (;;) {
		struct patch_record record;
		int rc = patch_record_read(x, &record);
		struct stat st;

		if (rc < 0 || record.file >= x->files.n || !r->chosen[record.file]) {
			patching_check(x, rc < 0 || record.file == PATCH_END ? rc : -EPROTO, NULL);
			return;
		}
		if (f != &x->files.v[record.file]) {
			f = &x->files.v[record.file];
			fd_close_at(&fd);
			fd = patch_file_open(x, f, O_WRONLY, &st);
		}
		patching_check(x, fd < 0 ? fd : record_apply(r, f, fd, &record), f);
	}
}

static int list_receive(struct patching *x, struct buf *ret)
{
	struct patch_record head;
	int rc = patch_record_read(x, &head);

	if (rc < 0 || head.len > ret->max || buf_reserve(ret, head.len) < 0)
		return rc < 0 ? rc : -EPROTO;
	rc = patch_read(x, ret->p, head.len);
	ret->len = rc < 0 ? 0 : head.len;
	return rc;
}

int patch_receive(const struct patch_config *c, const struct patch_digests *d, uint64_t *ret_bytes,
		  struct err *e)
{
	struct patch_receiver r = {.x.config = c, .digests = d};
	auto_buf list = BUF_INIT(LIMIT_PATCH_LIST);
	pthread_t requests;
	int rc;

	patching_check(&r.x, list_receive(&r.x, &list), NULL);
	patching_begin(&r.x, &list);
	*ret_bytes = files_choose(&r);
	rc = -pthread_create(&requests, NULL, requests_run, &r);
	patching_check(&r.x, rc, NULL);
	if (rc == 0) {
		records_parse(&r);
		(void)pthread_join(requests, NULL);
	}
	free(r.chosen);
	return patching_end(&r.x, e);
}
