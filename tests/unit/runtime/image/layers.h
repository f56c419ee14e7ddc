/*
 * Helpers that unpack and stack in-memory layers, for the tests of runtime/image/layer/layer.h.
 */
#pragma once

#include "unit/runtime/image/tars.h"

#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include "runtime/image/layer/layer.h"

/* Unpacks `blob` as a layer in the directory `name` of `p`. */
static inline int unpack_bytes(struct place *p, const char *name, const struct buf *blob,
			       const char *diff_id, const struct strs *lowers, int64_t *ret_size,
			       struct err *e)
{
	static const struct strs none;
	char digest[DIGEST_TEXT_LEN + 1];
	auto_close int dir = -1;
	const struct ingest_blob from = {.dir = p->fd, .file = "blob", .digest = digest};
	struct layer_job job = {.blob = &from, .diff_id = diff_id};
	struct layer_unpacked unpacked = {0};
	int rc;

	(void)unlinkat(p->fd, "blob", 0);
	assert_int_equal(file_write_atomic(p->fd, "blob", buf_text(blob), blob->len, 0600), 0);
	digest_of(buf_text(blob), blob->len, digest);
	assert_int_equal(mkdirat(p->fd, name, 0700), 0);
	dir = openat(p->fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	job.layer_dir = dir;
	rc = layer_unpack(&job, &unpacked, e);
	*ret_size = unpacked.size;
	return unpacked.whiteouts ? layer_prune_whiteouts(dir, lowers ? lowers : &none, e) : rc;
}

static inline int unpack_over(struct place *p, const char *name, struct tar *t,
			      const struct strs *lowers, struct err *e)
{
	char diff_id[DIGEST_TEXT_LEN + 1];
	int64_t size;

	if (t->a)
		tar_end(t);
	tar_digest(t, diff_id);
	return unpack_bytes(p, name, &t->bytes, diff_id, lowers, &size, e);
}

static inline int unpack(struct place *p, struct tar *t, struct err *e)
{
	return unpack_over(p, "l", t, NULL, e);
}

/* Asserts that the layer reproduces the tar `t`. */
static inline void assert_same_again(struct place *p, const char *name, struct tar *t)
{
	struct err e = ERR_INIT;
	char diff_id[DIGEST_TEXT_LEN + 1];
	auto_close int dir = openat(p->fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	auto_close int out = memfd_create("out", MFD_CLOEXEC);
	auto_buf again = BUF_INIT(1u << 30);

	tar_digest(t, diff_id);
	assert_ok(layer_write(dir, diff_id, out, &e), &e);
	assert_int_equal(lseek(out, 0, SEEK_SET), 0);
	assert_int_equal(file_read_fd(out, &again), 0);
	assert_int_equal(again.len, t->bytes.len);
	assert_memory_equal(again.p, t->bytes.p, again.len);
}

static inline bool is_whiteout_at(const struct place *p, const char *path)
{
	struct stat st;

	return fstatat(p->fd, path, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISCHR(st.st_mode) &&
	       st.st_rdev == makedev(0, 0);
}

static inline bool is_opaque_at(const struct place *p, const char *path)
{
	auto_close int fd = openat(p->fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	char value[4];

	assert_true(fd >= 0);
	return fgetxattr(fd, "trusted.overlay.opaque", value, sizeof value) == 1 && value[0] == 'y';
}

/* Unpacks the tar as the layer `name`, and puts it on top of `lowers`. */
static inline void stack(struct place *p, const char *name, struct tar *t, struct strs *lowers)
{
	struct err e = ERR_INIT;
	struct strs all = {0};
	char path[128];

	assert_ok(unpack_over(p, name, t, lowers, &e), &e);
	snprintf(path, sizeof path, "%s/%s/diff", p->dir, name);
	strs_add(&all, path);
	STRS_EACH (lower, lowers)
		strs_add(&all, lower);
	strs_done(lowers);
	*lowers = all;
}
