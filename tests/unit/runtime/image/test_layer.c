/*
 * Tests for runtime/image/layer/layer.h.
 *
 * Valid layers must unpack correctly, malicious ones must not touch anything outside, and a layer's
 * tar must be reproduced byte for byte.
 */
#include "unit/runtime/image/layers.h"

#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include "base/limits/image.h"

static void all_kinds_of_files_come_out_as_they_were(void **state)
{
	auto_place p;
	auto_tar t;
	struct err e = ERR_INIT;
	struct archive_entry *entry;
	struct stat st, st2;
	char text[32] = "";

	skip_unless_privileged();
	place_init(&p);
	tar_init(&t);
	tar_dir(&t, "./", 0751);
	tar_dir(&t, "bin/", 0755);
	entry = tar_entry("bin/su", AE_IFREG, 04755);
	archive_entry_set_uid(entry, 7);
	archive_entry_set_gid(entry, 8);
	archive_entry_xattr_add_entry(entry, "user.note", "hello", 5);
	archive_entry_xattr_add_entry(entry, "security.capability",
				      "\x01\0\0\x02\0\x04\0\0\0\0\0\0\0\0\0\0\0\0\0\0", 20);
	archive_entry_xattr_add_entry(entry, "trusted.overlay.redirect", "/etc", 4);
	archive_entry_xattr_add_entry(entry, "user.overlay.metacopy", "", 0);
	tar_put(&t, entry, "setuid", 6);
	entry = tar_entry("bin/sudo", AE_IFREG, 04755); /* without the attributes */
	archive_entry_set_uid(entry, 7);
	archive_entry_set_gid(entry, 8);
	archive_entry_set_hardlink(entry, "bin/su");
	tar_put(&t, entry, NULL, 0);
	tar_symlink(&t, "bin/sh", "/bin/busybox");
	tar_node(&t, "null", AE_IFCHR, 1, 3);
	tar_node(&t, "disk", AE_IFBLK, 7, 200);
	tar_node(&t, "pipe", AE_IFIFO, 0, 0);
	tar_text(&t, "/etc/passwd", "root\n");
	tar_text(&t, "sp\xc3\xa4t/na\xc3\xafve", "utf8");
	assert_ok(unpack(&p, &t, &e), &e);

	assert_int_equal(fstatat(p.fd, "l/diff", &st, 0), 0);
	assert_int_equal(st.st_mode, S_IFDIR | 0755); /* the member "./" is ignored */
	assert_int_not_equal(st.st_mtime, 1500000000);
	assert_int_equal(fstatat(p.fd, "l/diff/bin/su", &st, 0), 0);
	assert_int_equal(st.st_mode, S_IFREG | 04755);
	assert_int_equal(st.st_uid, 7);
	assert_int_equal(st.st_gid, 8);
	assert_int_equal(st.st_mtime, 1500000000);
	assert_int_equal(st.st_nlink, 2);
	assert_int_equal(fstatat(p.fd, "l/diff/bin/sudo", &st2, 0), 0);
	assert_int_equal(st.st_ino, st2.st_ino);
	assert_file(&p, "l/diff/bin/su", "setuid");
	assert_int_equal(fstatat(p.fd, "l/diff/bin", &st, 0), 0);
	assert_int_equal(st.st_mtime, 1500000000);
	assert_true(readlinkat(p.fd, "l/diff/bin/sh", text, sizeof text - 1) > 0);
	assert_string_equal(text, "/bin/busybox");
	assert_int_equal(fstatat(p.fd, "l/diff/null", &st, 0), 0);
	assert_int_equal(st.st_mode, S_IFCHR | 0640);
	assert_int_equal(st.st_rdev, makedev(1, 3));
	assert_int_equal(fstatat(p.fd, "l/diff/disk", &st, 0), 0);
	assert_int_equal(st.st_mode, S_IFBLK | 0640);
	assert_int_equal(fstatat(p.fd, "l/diff/pipe", &st, 0), 0);
	assert_int_equal(st.st_mode, S_IFIFO | 0640);
	assert_file(&p, "l/diff/etc/passwd", "root\n");
	assert_file(&p, "l/diff/sp\xc3\xa4t/na\xc3\xafve", "utf8");

	auto_close int fd = openat(p.fd, "l/diff/bin/su", O_RDONLY | O_CLOEXEC);
	assert_int_equal(fgetxattr(fd, "user.note", text, sizeof text), 5);
	assert_int_equal(fgetxattr(fd, "security.capability", text, sizeof text), 20);
	assert_int_equal(fgetxattr(fd, "trusted.overlay.redirect", text, sizeof text), -1);
	assert_int_equal(fgetxattr(fd, "user.overlay.metacopy", text, sizeof text), -1);
	assert_true(exists(&p, "l/recipe"));
	assert_false(exists(&p, "l/blob"));
	assert_same_again(&p, "l", &t);
}

/*
 * Each case tries to reach a file outside the layer; see CVE-2014-6407 and CVE-2014-9357. The
 * inside_* cases are accepted and confined to the layer, and the hostile_* cases are rejected.
 */
static void inside_link_parent(struct tar *t, const char *outside)
{
	tar_symlink(t, "door", outside);
	tar_text(t, "door/pwned", "x");
}
static void inside_link_parent_relative(struct tar *t, const char *outside)
{
	tar_symlink(t, "door", "../../../..");
	tar_text(t, "door/tmp/pwned", "x");
}
static void inside_link_deep(struct tar *t, const char *outside)
{
	tar_dir(t, "a", 0755);
	tar_symlink(t, "a/b", outside);
	tar_dir(t, "a/b/c", 0755);
	tar_text(t, "a/b/c/pwned", "x");
}
static void inside_dots(struct tar *t, const char *outside)
{
	tar_text(t, "../../pwned", "x");
}
static void inside_dots_inside(struct tar *t, const char *outside)
{
	tar_dir(t, "a", 0755);
	tar_text(t, "a/../../../pwned", "x");
}
static void hostile_hardlink_absolute(struct tar *t, const char *outside)
{
	char target[128];

	snprintf(target, sizeof target, "%s/secret", outside);
	tar_hardlink(t, "mine", target);
}
static void hostile_hardlink_dots(struct tar *t, const char *outside)
{
	tar_hardlink(t, "mine", "../../out/secret");
}
static void hostile_hardlink_through_link(struct tar *t, const char *outside)
{
	tar_symlink(t, "door", outside);
	tar_hardlink(t, "mine", "door/secret");
}
static void hostile_whiteout_dots(struct tar *t, const char *outside)
{
	tar_text(t, ".wh...", "");
}
static void hostile_whiteout_dot(struct tar *t, const char *outside)
{
	tar_text(t, "a/.wh..", "");
}
static void hostile_whiteout_nothing(struct tar *t, const char *outside)
{
	tar_text(t, "a/.wh.", "");
}
static void inside_whiteout_through_link(struct tar *t, const char *outside)
{
	tar_symlink(t, "door", outside);
	tar_text(t, "door/.wh.secret", "");
}
static void inside_opaque_through_link(struct tar *t, const char *outside)
{
	tar_symlink(t, "door", outside);
	tar_text(t, "door/.wh..wh..opq", "");
}
static void inside_opaque_is_a_link(struct tar *t, const char *outside)
{
	tar_symlink(t, "door", outside);
	tar_text(t, ".wh.door", "");
	tar_text(t, "door/x", "");
}
static void hostile_link_to_itself(struct tar *t, const char *outside)
{
	tar_symlink(t, "door", "door");
	tar_text(t, "door/pwned", "x");
}
static void hostile_links_in_a_circle(struct tar *t, const char *outside)
{
	tar_symlink(t, "a", "b/c");
	tar_symlink(t, "b", "a/c");
	tar_text(t, "a/pwned", "x");
}
static void hostile_links_that_grow(struct tar *t, const char *outside)
{
	tar_symlink(t, "a", "x/../a/b/c/d/e/f/g/h");
	tar_text(t, "a/pwned", "x");
}
static void hostile_link_below_a_file(struct tar *t, const char *outside)
{
	tar_text(t, "file", "x");
	tar_symlink(t, "door", "file");
	tar_text(t, "door/pwned", "x");
}
static void hostile_below_a_file(struct tar *t, const char *outside)
{
	tar_text(t, "file", "x");
	tar_text(t, "file/pwned", "x");
}
static void inside_root_is_a_link(struct tar *t, const char *outside)
{
	tar_symlink(t, "./", outside);
	tar_text(t, "pwned", "x");
}
static void inside_root_is_a_file(struct tar *t, const char *outside)
{
	tar_text(t, ".", "x");
}
static void hostile_self_link(struct tar *t, const char *outside)
{
	tar_text(t, "a", "x");
	tar_hardlink(t, "a", "./a");
}
static void hostile_dir_hardlink(struct tar *t, const char *outside)
{
	tar_dir(t, "a", 0755);
	tar_hardlink(t, "b", "a");
}
static void hostile_missing_hardlink(struct tar *t, const char *outside)
{
	tar_hardlink(t, "b", "nothing");
}
static void inside_owner(struct tar *t, const char *outside)
{
	struct archive_entry *entry = tar_entry("a", AE_IFREG, 04755);

	archive_entry_set_uid(entry, 4294967295LL);
	tar_put(t, entry, NULL, 0);
}
static void hostile_depth(struct tar *t, const char *outside)
{
	auto_buf b = BUF_INIT(4096);

	for (int i = 0; i <= LIMIT_LAYER_DEPTH; i++)
		buf_adds(&b, "d/");
	tar_dir(t, buf_text(&b), 0755);
}
static void hostile_name_length(struct tar *t, const char *outside)
{
	auto_buf b = BUF_INIT(10000);

	for (int i = 0; i < 30; i++)
		buf_addf(&b, "%0200d/", i);
	tar_dir(t, buf_text(&b), 0755);
}
static void hostile_part_length(struct tar *t, const char *outside)
{
	auto_buf b = BUF_INIT(10000);

	buf_addf(&b, "%0300d", 7);
	tar_text(t, buf_text(&b), "x");
}

static const struct {
	const char *name;
	void (*fill)(struct tar *t, const char *outside);
	bool taken;
} hostile[] = {
#define CASE(name)                           \
	{                                    \
#name, hostile_##name, false \
	}
#define CASE_TAKEN(name)                   \
	{                                  \
#name, inside_##name, true \
	}
	CASE_TAKEN(link_parent),
	CASE_TAKEN(link_parent_relative),
	CASE_TAKEN(link_deep),
	CASE_TAKEN(whiteout_through_link),
	CASE_TAKEN(opaque_through_link),
	CASE_TAKEN(opaque_is_a_link),
	CASE(link_to_itself),
	CASE(links_in_a_circle),
	CASE(links_that_grow),
	CASE(link_below_a_file),
	CASE_TAKEN(dots),
	CASE_TAKEN(dots_inside),
	CASE(hardlink_absolute),
	CASE(hardlink_dots),
	CASE(hardlink_through_link),
	CASE(whiteout_dots),
	CASE(whiteout_dot),
	CASE(whiteout_nothing),
	CASE(below_a_file),
	CASE_TAKEN(root_is_a_link),
	CASE_TAKEN(root_is_a_file),
	CASE(self_link),
	CASE(dir_hardlink),
	CASE(missing_hardlink),
	CASE_TAKEN(owner),
	CASE(depth),
	CASE(name_length),
	CASE(part_length),
};

static void hostile_layers_touch_nothing_outside(void **state)
{
	skip_unless_privileged();
	for (size_t i = 0; i < ARRAY_LEN(hostile); i++) {
		auto_place p;
		auto_tar t;
		struct err e = ERR_INIT;
		struct stat before, after;
		char outside[96];

		place_init(&p);
		snprintf(outside, sizeof outside, "%s/out", p.dir);
		assert_int_equal(mkdir(outside, 0755), 0);
		assert_int_equal(file_write_atomic(p.fd, "out/secret", "secret", 6, 0600), 0);
		assert_int_equal(fstatat(p.fd, "out", &before, 0), 0);
		tar_init(&t);
		hostile[i].fill(&t, outside);
		if ((unpack(&p, &t, &e) >= 0) != hostile[i].taken)
			fail_msg("%s was %s: %s", hostile[i].name,
				 hostile[i].taken ? "refused" : "taken", e.msg);
		assert_true(hostile[i].taken || strlen(e.msg) > 10);
		assert_int_equal(fstatat(p.fd, "out", &after, 0), 0);
		assert_int_equal(before.st_ctim.tv_nsec, after.st_ctim.tv_nsec);
		assert_int_equal(before.st_ctim.tv_sec, after.st_ctim.tv_sec);
		assert_int_equal(fstatat(p.fd, "out/secret", &after, 0), 0);
		assert_int_equal(after.st_nlink, 1);
		assert_int_equal(access("/tmp/pwned", F_OK), -1);
		assert_false(exists(&p, "pwned"));
		assert_false(exists(&p, "l/pwned"));
		assert_false(exists(&p, "out/pwned"));
	}
}

/* A member replaces a symbolic link, and never writes through it. */
static void members_replace_links_instead_of_following_them(void **state)
{
	auto_place p;
	auto_tar t;
	struct err e = ERR_INIT;
	struct stat st;
	char outside[96];

	skip_unless_privileged();
	place_init(&p);
	snprintf(outside, sizeof outside, "%s/secret", p.dir);
	assert_int_equal(file_write_atomic(p.fd, "secret", "secret", 6, 0600), 0);
	tar_init(&t);
	tar_symlink(&t, "a", outside);
	tar_text(&t, "a", "mine");
	tar_symlink(&t, "b", outside);
	tar_hardlink(&t, "c", "b"); /* links to the symbolic link itself */
	tar_symlink(&t, "d", p.dir);
	tar_dir(&t, "d", 0755);
	tar_text(&t, "d/in", "in");
	tar_text(&t, "e/old", "old");
	tar_text(&t, "e", "file now");
	tar_symlink(&t, "f", outside);
	tar_node(&t, "f", AE_IFIFO, 0, 0);
	assert_ok(unpack(&p, &t, &e), &e);
	assert_file(&p, "secret", "secret");
	assert_file(&p, "l/diff/a", "mine");
	assert_int_equal(fstatat(p.fd, "l/diff/c", &st, AT_SYMLINK_NOFOLLOW), 0);
	assert_true(S_ISLNK(st.st_mode));
	assert_file(&p, "l/diff/d/in", "in");
	assert_file(&p, "l/diff/e", "file now");
	assert_int_equal(fstatat(p.fd, "secret", &st, 0), 0);
	assert_int_equal(st.st_mode & 07777, 0600);
	/* Duplicate paths rule out a recipe, so the blob was kept. */
	assert_false(exists(&p, "l/recipe"));
	assert_true(exists(&p, "l/blob"));
	assert_same_again(&p, "l", &t);
}

static void sparse_files_keep_their_content(void **state)
{
	auto_place p;
	auto_tar t;
	struct err e = ERR_INIT;
	struct archive_entry *entry;
	char *content = calloc(1, 3 << 20);
	struct stat st;

	skip_unless_privileged();
	place_init(&p);
	tar_init(&t);
	memcpy(content + (1 << 20), "middle", 6);
	entry = tar_entry("hole", AE_IFREG, 0644);
	archive_entry_sparse_add_entry(entry, 1 << 20, 4096);
	archive_entry_sparse_add_entry(entry, 3 << 20, 0);
	tar_put(&t, entry, content, 3 << 20);
	tar_text(&t, "after", "after");
	assert_ok(unpack(&p, &t, &e), &e);
	assert_int_equal(fstatat(p.fd, "l/diff/hole", &st, 0), 0);
	assert_int_equal(st.st_size, 3 << 20);
	auto_close int fd = openat(p.fd, "l/diff/hole", O_RDONLY | O_CLOEXEC);
	auto_buf b = BUF_INIT(4 << 20);
	assert_int_equal(file_read_fd(fd, &b), 0);
	assert_memory_equal(b.p, content, 3 << 20);
	assert_file(&p, "l/diff/after", "after");
	assert_same_again(&p, "l", &t);
	free(content);
}

/* Returns deterministic, incompressible bytes. */
static char *noise(size_t n)
{
	char *p = malloc(n);
	uint64_t x = 88172645463325252ULL;

	for (size_t i = 0; i < n; i++) {
		x ^= x << 13;
		x ^= x >> 7;
		x ^= x << 17;
		p[i] = (char)x;
	}
	return p;
}

static void compressed_layers_are_the_same(void **state)
{
	static const int filters[] = {ARCHIVE_FILTER_NONE, ARCHIVE_FILTER_GZIP,
				      ARCHIVE_FILTER_ZSTD};
	char *content = noise(1 << 20);
	auto_tar plain;
	char diff_id[DIGEST_TEXT_LEN + 1];

	skip_unless_privileged();
	for (size_t i = 0; i < ARRAY_LEN(filters); i++) {
		auto_place p;
		auto_tar t;
		struct err e = ERR_INIT;
		int64_t size = 0;

		place_init(&p);
		tar_init_filter(&t, filters[i]);
		tar_bytes(&t, "big", content, 1 << 20);
		tar_bytes(&t, "odd", content, 12345);
		tar_text(&t, "empty", "");
		tar_end(&t);
		if (i == 0) {
			tar_digest(&t, diff_id);
			plain = t;
			t.bytes = BUF_INIT(0);
			assert_ok(unpack_bytes(&p, "l", &plain.bytes, diff_id, NULL, &size, &e),
				  &e);
		} else {
			assert_ok(unpack_bytes(&p, "l", &t.bytes, diff_id, NULL, &size, &e), &e);
		}
		assert_int_equal(size, (1 << 20) + 12345);
		assert_int_equal(exists(&p, "l/recipe"), i == 0);
		assert_int_equal(exists(&p, "l/blob"), i != 0); /* kept for other nodes */
		assert_same_again(&p, "l", &plain);
	}
	free(content);
}

/* Some builders write a layer as several concatenated gzip or zstd streams. */
static void a_layer_of_several_streams_is_one(void **state)
{
	static const int filters[] = {ARCHIVE_FILTER_GZIP, ARCHIVE_FILTER_ZSTD};

	skip_unless_privileged();
	for (size_t i = 0; i < ARRAY_LEN(filters); i++) {
		char *content = noise(600000), diff_id[DIGEST_TEXT_LEN + 1];
		auto_buf blob = BUF_INIT(16u << 20);
		auto_place p;
		auto_tar plain;
		struct err e = ERR_INIT;
		int64_t size;

		place_init(&p);
		tar_init(&plain);
		tar_bytes(&plain, "big", content, 600000);
		tar_end(&plain);
		tar_digest(&plain, diff_id);
		for (size_t at = 0; at < plain.bytes.len; at += 100000) {
			struct archive *a = archive_write_new();
			struct archive_entry *entry = tar_entry("x", AE_IFREG, 0600);
			auto_tar piece = {.bytes = BUF_INIT(16u << 20)};

			archive_write_set_format_raw(a);
			assert_int_equal(archive_write_add_filter(a, filters[i]), ARCHIVE_OK);
			archive_write_set_bytes_in_last_block(a, 1);
			archive_write_open(a, &piece, NULL, tar_take, NULL);
			archive_write_header(a, entry);
			archive_write_data(a, plain.bytes.p + at,
					   MIN_OF(plain.bytes.len - at, (size_t)100000));
			archive_write_free(a);
			archive_entry_free(entry);
			assert_int_equal(buf_add(&blob, piece.bytes.p, piece.bytes.len), 0);
		}
		assert_ok(unpack_bytes(&p, "l", &blob, diff_id, NULL, &size, &e), &e);
		assert_same_again(&p, "l", &plain);
		free(content);
	}
}

/* Simulates a download: the file grows by a few bytes at a time while it is unpacked. */
struct slow {
	int fd;
	const struct buf *from;
	uint64_t there, step, stop;
};

static int64_t slow_wait(void *arg, uint64_t at, struct err *e)
{
	struct slow *s = arg;
	uint64_t end = MIN_OF((uint64_t)s->from->len, at + s->step);

	if (at >= s->stop)
		return err_set(e, -ECONNRESET, "the line is cut");
	while (s->there < end)
		s->there += (uint64_t)pwrite(s->fd, s->from->p + s->there, end - s->there,
					     (off_t)s->there);
	return (int64_t)s->there;
}

static void a_layer_is_unpacked_while_it_arrives(void **state)
{
	static const int filters[] = {ARCHIVE_FILTER_NONE, ARCHIVE_FILTER_GZIP,
				      ARCHIVE_FILTER_ZSTD};
	char *content = noise(200000);

	skip_unless_privileged();
	for (size_t i = 0; i < 2 * ARRAY_LEN(filters); i++) {
		auto_place p;
		auto_tar t, plain;
		char diff_id[DIGEST_TEXT_LEN + 1], digest[DIGEST_TEXT_LEN + 1];
		struct err e = ERR_INIT;
		struct slow slow = {.from = &t.bytes, .step = 1, .stop = UINT64_MAX};
		struct blob_arrival arrival = {.wait = slow_wait, .arg = &slow};
		struct ingest_blob from = {.file = "b", .digest = digest, .arrival = &arrival};
		struct layer_job job = {.blob = &from, .diff_id = diff_id};
		struct layer_unpacked unpacked;

		place_init(&p);
		tar_init_filter(&t, filters[i / 2]);
		tar_init(&plain);
		tar_bytes(&t, "f", content, 200000);
		tar_bytes(&plain, "f", content, 200000);
		tar_end(&t);
		tar_end(&plain);
		tar_digest(&plain, diff_id);
		digest_of(t.bytes.p, t.bytes.len, digest);
		arrival.size = t.bytes.len;
		slow.step = 777;
		if (i % 2)
			slow.stop = t.bytes.len / 2;
		auto_close int fd = openat(p.fd, "b", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
		assert_int_equal(mkdirat(p.fd, "l", 0700), 0);
		auto_close int dir = openat(p.fd, "l", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		slow.fd = fd;
		from.dir = p.fd;
		job.layer_dir = dir;
		assert_int_equal(layer_unpack(&job, &unpacked, &e), i % 2 ? -ECONNRESET : 0);
		if (i % 2)
			assert_string_equal(e.msg, "the line is cut");
		else
			assert_same_again(&p, "l", &plain);
	}
	free(content);
}

static void another_content_than_promised_is_refused(void **state)
{
	auto_place p;
	auto_tar t;
	struct err e = ERR_INIT;
	int64_t size;

	skip_unless_privileged();
	place_init(&p);
	tar_init_filter(&t, ARCHIVE_FILTER_GZIP);
	tar_text(&t, "a", "x");
	tar_end(&t);
	assert_int_equal(unpack_bytes(&p, "l", &t.bytes,
				      "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123"
				      "456789abcdef",
				      NULL, &size, &e),
			 -EBADMSG);
	assert_non_null(strstr(e.msg, "configuration expects"));
}

static void truncated_and_damaged_layers_are_refused(void **state)
{
	static const int filters[] = {ARCHIVE_FILTER_NONE, ARCHIVE_FILTER_GZIP,
				      ARCHIVE_FILTER_ZSTD};
	char *content = noise(100000), diff_id[DIGEST_TEXT_LEN + 1];

	skip_unless_privileged();
	for (size_t i = 0; i < ARRAY_LEN(filters); i++) {
		auto_place p;
		auto_tar t;
		int n = 0;

		place_init(&p);
		tar_init_filter(&t, filters[i]);
		tar_dir(&t, "d", 0755);
		for (int k = 0; k < 10; k++) {
			char name[16];

			snprintf(name, sizeof name, "d/%d", k);
			tar_bytes(&t, name, content + k * 10000, 10000);
		}
		tar_end(&t);
		if (i == 0)
			tar_digest(&t, diff_id); /* the same for the compressed forms */
		for (size_t at = 0; at < t.bytes.len; at += 4096) {
			struct buf part = {.p = t.bytes.p, .len = at, .cap = at, .max = at};
			struct err e = ERR_INIT;
			int64_t size;
			char name[16];
			int rc;

			snprintf(name, sizeof name, "t%d", n++);
			/* an uncompressed blob's digest reveals this before unpacking */
			if (i == 0)
				continue;
			rc = unpack_bytes(&p, name, &part, diff_id, NULL, &size, &e);
			if (rc != -EBADMSG)
				fail_msg("cut at %zu of %zu: %d %s", at, t.bytes.len, rc, e.msg);
		}
		for (size_t at = 600; at < t.bytes.len - 1600; at += 4096) {
			struct err e = ERR_INIT;
			int64_t size;
			char name[16];

			snprintf(name, sizeof name, "t%d", n++);
			t.bytes.p[at] ^= 0x10;
			assert_true(unpack_bytes(&p, name, &t.bytes, diff_id, NULL, &size, &e) < 0);
			t.bytes.p[at] ^= 0x10;
		}
	}
	free(content);
}

static void what_follows_the_end_is_part_of_the_digest(void **state)
{
	auto_place p;
	auto_tar t;
	struct err e = ERR_INIT;
	char *tail = noise(300000);

	skip_unless_privileged();
	place_init(&p);
	tar_init(&t);
	tar_text(&t, "a", "x");
	tar_end(&t);
	buf_add(&t.bytes, tail, 300000);
	assert_ok(unpack(&p, &t, &e), &e);
	assert_true(exists(&p, "l/recipe"));
	assert_same_again(&p, "l", &t);
	free(tail);
}

static void empty_layers_are_layers(void **state)
{
	auto_place p;
	auto_tar t;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	tar_init(&t);
	assert_ok(unpack(&p, &t, &e), &e);
	assert_same_again(&p, "l", &t);
	buf_reset(&t.bytes);
	assert_ok(unpack_over(&p, "none", &t, NULL, &e), &e);
	assert_same_again(&p, "none", &t);
	buf_adds(&t.bytes, "this is no tar at all");
	assert_int_equal(unpack_over(&p, "text", &t, NULL, &e), -EBADMSG);
}

static void altered_files_are_noticed_when_written_out(void **state)
{
	auto_place p;
	auto_tar t;
	struct err e = ERR_INIT;
	char diff_id[DIGEST_TEXT_LEN + 1];

	skip_unless_privileged();
	place_init(&p);
	tar_init(&t);
	tar_text(&t, "a", "content");
	assert_ok(unpack(&p, &t, &e), &e);
	tar_digest(&t, diff_id);
	auto_close int dir = openat(p.fd, "l", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	auto_close int out = memfd_create("out", MFD_CLOEXEC);
	assert_int_equal(file_write_atomic(p.fd, "l/diff/a", "CONTENT", 7, 0644), 0);
	assert_int_equal(layer_write(dir, diff_id, out, &e), -EUCLEAN);
	assert_int_equal(file_write_atomic(p.fd, "l/diff/a", "short", 5, 0644), 0);
	assert_int_equal(layer_write(dir, diff_id, out, &e), -EUCLEAN);
	assert_int_equal(unlinkat(p.fd, "l/diff/a", 0), 0);
	assert_int_equal(symlinkat("/etc/passwd", p.fd, "l/diff/a"), 0);
	assert_int_equal(layer_write(dir, diff_id, out, &e), -EUCLEAN);
	assert_int_equal(unlinkat(p.fd, "l/recipe", 0), 0);
	assert_int_equal(file_write_atomic(p.fd, "l/recipe", "rubbish", 7, 0644), 0);
	assert_int_equal(layer_write(dir, diff_id, out, &e), -EUCLEAN);
}

static void bounds_of_a_layer_hold(void **state)
{
	struct archive_entry *entry;
	struct err e = ERR_INIT;
	auto_buf deep = BUF_INIT(8192);

	skip_unless_privileged();
	for (uint64_t max = 2; max <= 3; max++) { /* instead of LIMIT_LAYER_ENTRIES */
		auto_place p;
		auto_tar t;
		char diff_id[DIGEST_TEXT_LEN + 1];
		struct ingest_blob from = {.file = "blob", .digest = diff_id};
		struct layer_job job = {.blob = &from, .diff_id = diff_id, .max_members = max};
		struct layer_unpacked unpacked;

		place_init(&p);
		tar_init(&t);
		tar_text(&t, "a", "");
		tar_text(&t, "b", "");
		tar_text(&t, "c", "");
		tar_end(&t);
		tar_digest(&t, diff_id);
		assert_int_equal(file_write_atomic(p.fd, "blob", t.bytes.p, t.bytes.len, 0600), 0);
		assert_int_equal(mkdirat(p.fd, "l", 0700), 0);
		auto_close int dir = openat(p.fd, "l", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		from.dir = p.fd;
		job.layer_dir = dir;
		assert_int_equal(layer_unpack(&job, &unpacked, &e), max == 3 ? 0 : -EMSGSIZE);
	}
	for (int over = 0; over <= 1; over++) { /* a header can declare any size */
		auto_place p;
		auto_tar t;

		place_init(&p);
		tar_init(&t);
		entry = tar_entry("huge", AE_IFREG, 0644);
		archive_entry_set_size(entry, LIMIT_LAYER_BYTES + over);
		assert_int_equal(archive_write_header(t.a, entry), ARCHIVE_OK);
		archive_entry_free(entry);
		t.bytes.max = 64u << 10; /* truncates the content */
		archive_write_free(t.a);
		t.a = NULL;
		assert_int_equal(unpack(&p, &t, &e), over ? -EMSGSIZE : -EBADMSG);
	}
	for (int i = 0; i < 16; i++)
		buf_addf(&deep, "%0240d/", i);
	auto_place p;
	auto_tar t;
	place_init(&p);
	tar_init_filter(&t, ARCHIVE_FILTER_ZSTD);
	for (size_t n = 0; n < LIMIT_LAYER_HEADERS / deep.len; n++)
		tar_dir(&t, buf_text(&deep), 0755);
	for (int i = 0; i < 2; i++)
		tar_dir(&t, buf_text(&deep), 0755);
	assert_int_equal(unpack(&p, &t, &e), -EMSGSIZE);
	assert_non_null(strstr(e.msg, "too many directories"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(all_kinds_of_files_come_out_as_they_were),
		TEST(hostile_layers_touch_nothing_outside),
		TEST(members_replace_links_instead_of_following_them),
		TEST(sparse_files_keep_their_content),
		TEST(compressed_layers_are_the_same),
		TEST(a_layer_of_several_streams_is_one),
		TEST(a_layer_is_unpacked_while_it_arrives),
		TEST(another_content_than_promised_is_refused),
		TEST(truncated_and_damaged_layers_are_refused),
		TEST(what_follows_the_end_is_part_of_the_digest),
		TEST(empty_layers_are_layers),
		TEST(altered_files_are_noticed_when_written_out),
		TEST(bounds_of_a_layer_hold),
	};

	umask(077); /* modes must not depend on the umask */
	return RUN_TESTS(tests);
}
