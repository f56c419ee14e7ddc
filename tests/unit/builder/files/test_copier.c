/*
 * Tests of selecting, digesting and copying files, between two plain directories.
 *
 * tests/host/test_build_copy.py has the rules of COPY and ADD as users see them.
 */
#include "builder/files/copier.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/xattr.h>

#include "base/file.h"
#include "builder/files/files.h"
#include "unit/test.h"

static char top[64];
static int source, dest;
static struct cancel cancel;
static struct err e;

static int setup(void **state)
{
	(void)snprintf(top, sizeof top, "/tmp/shoal-copier-XXXXXX");
	if (!mkdtemp(top) || chdir(top) < 0 || mkdir("s", 0755) < 0 || mkdir("d", 0755) < 0)
		return -1;
	source = open("s", O_PATH | O_CLOEXEC);
	dest = open("d", O_PATH | O_CLOEXEC);
	cancel_init(&cancel);
	return 0;
}

static int teardown(void **state)
{
	close(source);
	close(dest);
	cancel_done(&cancel);
	return chdir("/") < 0 ? -1 : dir_remove(AT_FDCWD, top, NULL);
}

static void put(const char *path, const char *text)
{
	const char *name;
	auto_free char *dir = root_split(path, &name);

	assert_ok(dir_make(*dir ? dir : ".", 0755, &e), &e);
	assert_int_equal(file_write_unsynced(AT_FDCWD, path, text, strlen(text), 0644), 0);
}

static bool exists(const char *path)
{
	return faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
}

static int copy_match(void *arg, const struct files_match *m, struct err *err)
{
	return copier_match(arg, m, err);
}

static int copy(const char *path, const char *to)
{
	struct copy_options o = {.root = dest, .upper = -1, .dest = to, .cancel = &cancel};
	const struct plan_copy step = {0};

	return files_select(&(struct files_selection){source, path, &step, &cancel, copy_match, &o},
			    &e);
}

/* Returns whether the digest of `path` differs from that of the previous call. */
static bool digest_changed(const char *path, struct build_tree tree)
{
	static char last[DIGEST_TEXT_LEN + 1];
	char now[DIGEST_TEXT_LEN + 1], logs[] = "**/*.log", *exclude = logs;
	const struct plan_copy step = {.exclude = {&exclude, 1}};
	const struct plan_copy_item item = {.input.kind = PLAN_SOURCE, .path = (char *)path};

	tree.root = source;
	assert_ok(files_digest_item(&(struct build_job){0}, &step, &item, &tree, now, &e), &e);
	bool changed = strcmp(last, now) != 0;
	memcpy(last, now, sizeof last);
	return changed;
}

static bool known_digest(void *arg, const char *path, char ret[DIGEST_TEXT_LEN + 1])
{
	assert_string_equal(path, "dir/a");
	(void)snprintf(ret, DIGEST_TEXT_LEN + 1, "%s", (const char *)arg);
	return true;
}

static void test_digest_covers_what_is_copied(void **state)
{
	const struct build_tree plain = {0};

	put("s/dir/a", "1");
	(void)digest_changed("dir", plain);
	put("s/other", "");
	put("s/dir/x.log", "");
	assert_int_equal(utimensat(source, "dir/a", (struct timespec[]){{1, 0}, {1, 0}}, 0), 0);
	assert_int_equal(chmod("s/dir", 0700), 0);
	assert_false(digest_changed("dir", plain));
	put("s/dir/a", "2");
	assert_true(digest_changed("dir", plain));
	assert_int_equal(chmod("s/dir/a", 0755), 0);
	assert_true(digest_changed("dir", plain));
	assert_int_equal(rename("s/dir/a", "s/dir/b"), 0);
	assert_true(digest_changed("dir", plain));
	assert_int_equal(mkdir("s/dir/empty", 0755), 0);
	assert_true(digest_changed("dir", plain));
	if (setxattr("s/dir/b", "user.a", "1", 1, 0) == 0)
		assert_true(digest_changed("dir", plain));
}

static void test_digest_uses_known_content(void **state)
{
	char empty[] = "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
	const struct build_tree indexed = {.file_digest = known_digest, .arg = empty};

	put("s/dir/a", "");
	assert_int_equal(symlink("/dir", "s/link"), 0);
	(void)digest_changed("link", (struct build_tree){0});
	put("s/dir/a", "not read");
	assert_false(digest_changed("link", indexed));
}

static void test_links_stay_in_their_root(void **state)
{
	auto_free char *outside = xasprintf("%s/outside", top);

	put("outside/file", "");
	put("s/file", "");
	assert_int_equal(symlink(outside, "s/absolute") + symlink("../outside", "s/relative"), 0);
	assert_int_equal(symlink("../outside", "d/out") + symlink("loop", "s/loop"), 0);
	assert_int_equal(copy("absolute/file", "/"), -ENOENT);
	assert_int_equal(copy("relative/*", "/"), -ENOENT);
	assert_int_equal(copy("../outside/file", "/"), -ENOENT);
	assert_string_equal(e.msg, "\"/outside/file\": not found");
	assert_int_equal(copy("loop", "/"), -EINVAL);
	assert_ok(copy("file", "/out/new"), &e);
	assert_true(exists("d/outside/new") && !exists("outside/new"));
}

static void test_holes_are_kept(void **state)
{
	auto_close int fd = open("s/sparse", O_RDWR | O_CREAT | O_CLOEXEC, 0644), copied = -1;
	const off_t size = 64LL << 30;
	struct stat st;
	char byte = 0;

	assert_int_equal(pwrite(fd, "x", 1, size / 2), 1);
	assert_int_equal(ftruncate(fd, size), 0);
	assert_ok(copy("sparse", "/"), &e);
	copied = open("d/sparse", O_RDONLY | O_CLOEXEC);
	assert_int_equal(fstat(copied, &st), 0);
	assert_true(st.st_size == size && st.st_blocks < 8192);
	assert_true(pread(copied, &byte, 1, size / 2) == 1 && byte == 'x');
}

static void test_depth_needs_no_descriptors(void **state)
{
	auto_buf path = BUF_INIT(4096);
	struct rlimit usual;
	int rc;

	(void)buf_adds(&path, "s");
	for (int i = 0; i < 600; i++)
		(void)buf_adds(&path, "/a");
	(void)buf_adds(&path, "/file");
	put(path.p, "");
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &usual), 0);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){32, usual.rlim_max}), 0);
	rc = copy("/", "/");
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &usual), 0);
	assert_ok(rc, &e);
	path.p[0] = 'd';
	assert_true(exists(path.p));

	/* The copy's paths would be longer than the kernel allows. */
	buf_reset(&path);
	for (int i = 0; i < 12; i++)
		(void)buf_addf(&path, "/%0250d", 0);
	assert_int_equal(copy("/", path.p), -ENAMETOOLONG);
}

static void test_cancellation(void **state)
{
	put("s/dir/file", "content");
	cancel_signal(&cancel);
	assert_int_equal(copy("dir", "/"), -ECANCELED);
	assert_int_equal(copy("dir/*", "/"), -ECANCELED);
	assert_int_equal(copy("dir/file", "/"), -ECANCELED);
}

#define CASE(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
	static const struct CMUnitTest tests[] = {
		CASE(test_digest_covers_what_is_copied), CASE(test_digest_uses_known_content),
		CASE(test_links_stay_in_their_root),     CASE(test_holes_are_kept),
		CASE(test_depth_needs_no_descriptors),   CASE(test_cancellation),
	};

	return RUN_TESTS(tests);
}
