/*
 * Tests for stacked layers in runtime/image/layer/layer.h.
 *
 * They cover whiteouts, and members whose paths go through symbolic links.
 */
#include "unit/runtime/image/layers.h"

static void whiteouts_become_overlays(void **state)
{
	static const char *const below[] = {"a/gone",    "b/old",   "kept",    "later",
					    "dir/under", "known/u", "dev/null"};
	auto_place p;
	auto_tar base, t;
	struct strs lowers = {0};

	skip_unless_privileged();
	place_init(&p);
	tar_init(&base);
	for (size_t i = 0; i < ARRAY_LEN(below); i++)
		tar_text(&base, below[i], "below");
	stack(&p, "base", &base, &lowers);
	tar_init(&t);
	tar_text(&t, "a/.wh.gone", "");
	tar_text(&t, "b/.wh..wh..opq", "");
	tar_text(&t, "b/new", "n");
	tar_text(&t, "kept", "k"); /* a layer's whiteout does not hide its own file */
	tar_text(&t, ".wh.kept", "");
	tar_text(&t, ".wh.later", "");
	tar_text(&t, "later", "l");
	tar_text(&t, ".wh.dir", "");
	tar_text(&t, "dir/x", "x");
	tar_dir(&t, "known", 0755);
	tar_text(&t, ".wh.known", "");
	tar_node(&t, "dev/null", AE_IFCHR, 0, 0);
	tar_text(&t, "c/.wh..wh.aufs", "");
	stack(&p, "l", &t, &lowers);
	assert_true(is_whiteout_at(&p, "l/diff/a/gone"));
	assert_true(is_whiteout_at(&p, "l/diff/dev/null"));
	assert_true(is_opaque_at(&p, "l/diff/b"));
	assert_file(&p, "l/diff/b/new", "n");
	assert_file(&p, "l/diff/kept", "k");
	assert_file(&p, "l/diff/later", "l");
	assert_true(is_opaque_at(&p, "l/diff/dir"));
	assert_true(is_opaque_at(&p, "l/diff/known"));
	assert_false(exists(&p, "l/diff/c/.wh..wh.aufs"));
	assert_same_again(&p, "l", &t);
	strs_done(&lowers);
}

/* overlayfs would expose a whiteout in a directory that it does not merge. */
static void whiteouts_that_hide_nothing_are_left_out(void **state)
{
	auto_place p;
	auto_tar base, middle, t;
	struct strs lowers = {0};
	struct stat st;

	skip_unless_privileged();
	place_init(&p);
	tar_init(&base);
	tar_text(&base, "a/b/gone", "below");
	tar_text(&base, "file", "below");
	tar_text(&base, "o/under", "below");
	tar_text(&base, "w/under", "below");
	stack(&p, "base", &base, &lowers);
	tar_init(&middle);
	tar_text(&middle, "o/.wh..wh..opq", "");
	tar_text(&middle, "o/middle", "middle");
	tar_text(&middle, ".wh.w", "");
	stack(&p, "middle", &middle, &lowers);
	tar_init(&t);
	tar_dir(&t, "a", 0755);
	tar_text(&t, "a/b/.wh.gone", ""); /* made redundant by the next member */
	tar_text(&t, "a/.wh..wh..opq", "");
	tar_text(&t, ".wh.never", "");
	tar_text(&t, "file/.wh.x", "");
	tar_text(&t, "o/.wh.under", ""); /* already hidden by the middle layer */
	tar_text(&t, "o/.wh.middle", "");
	tar_text(&t, "w/.wh.under", "");
	tar_node(&t, "odd", AE_IFCHR, 0, 0);
	stack(&p, "l", &t, &lowers);
	assert_int_equal(fstatat(p.fd, "l/diff/a/b/gone", &st, AT_SYMLINK_NOFOLLOW), -1);
	assert_int_equal(fstatat(p.fd, "l/diff/never", &st, AT_SYMLINK_NOFOLLOW), -1);
	assert_int_equal(fstatat(p.fd, "l/diff/file/x", &st, AT_SYMLINK_NOFOLLOW), -1);
	assert_int_equal(fstatat(p.fd, "l/diff/o/under", &st, AT_SYMLINK_NOFOLLOW), -1);
	assert_int_equal(fstatat(p.fd, "l/diff/w/under", &st, AT_SYMLINK_NOFOLLOW), -1);
	assert_int_equal(fstatat(p.fd, "l/diff/odd", &st, AT_SYMLINK_NOFOLLOW), -1);
	assert_true(is_whiteout_at(&p, "l/diff/o/middle"));
	assert_int_equal(fstatat(p.fd, "l/diff/a", &st, 0), 0);
	assert_int_equal(st.st_mtime, 1500000000);
	assert_same_again(&p, "l", &t);
	strs_done(&lowers);
}

/* As in a tar that is sorted by the names of the deleted files, such as an updated node_modules. */
static void whiteouts_may_alternate_between_directories(void **state)
{
	auto_place p;
	auto_tar base, t;
	struct strs lowers = {0};
	clock_t before;

	skip_unless_privileged();
	place_init(&p);
	tar_init(&base);
	tar_init(&t);
	for (int i = 0; i < 1000; i++) {
		auto_free char *a = xasprintf("a/%d", i), *hide_a = xasprintf("a/.wh.%d", i);
		auto_free char *hide_b = xasprintf("b/.wh.%d", i);

		tar_text(&base, a, "");
		tar_text(&t, hide_a, "");
		tar_text(&t, hide_b, "");
	}
	stack(&p, "base", &base, &lowers);
	before = clock();
	stack(&p, "l", &t, &lowers);
	/* It takes about 0.1 s of CPU time, and 14 s if each return to a directory checks it. */
	assert_true(clock() - before < 4 * CLOCKS_PER_SEC);
	assert_true(is_whiteout_at(&p, "l/diff/a/999"));
	assert_false(exists(&p, "l/diff/b/999"));
	strs_done(&lowers);
}

static void only_links_of_the_same_layer_are_followed(void **state)
{
	auto_place p;
	auto_tar base, t;
	struct strs lowers = {0};
	struct stat st;
	char text[32] = "";

	skip_unless_privileged();
	place_init(&p);
	tar_init(&base);
	tar_symlink(&base, "sbin", "usr/sbin");
	tar_text(&base, "usr/sbin/old", "below");
	tar_symlink(&base, "var/run", "/run");
	tar_symlink(&base, "was", "usr");
	stack(&p, "base", &base, &lowers);
	tar_init(&t);
	tar_symlink(&t, "lib", "usr/lib"); /* usr/lib is created with its first file */
	tar_text(&t, "lib/f", "f");
	tar_symlink(&t, "usr/up", "../../../../etc/./conf.d/");
	tar_text(&t, "usr/up/sub/g", "g");
	tar_hardlink(&t, "h", "lib/f");
	tar_text(&t, "sbin/new", "new"); /* its parent hides a lower layer's link */
	tar_text(&t, "sbin/.wh.old", "");
	tar_text(&t, "var/run/pid", "1");
	tar_dir(&t, "was", 0755); /* an explicit directory replaces a link */
	tar_text(&t, "was/x", "x");
	stack(&p, "l", &t, &lowers);
	assert_file(&p, "l/diff/usr/lib/f", "f");
	assert_true(readlinkat(p.fd, "l/diff/lib", text, sizeof text - 1) > 0);
	assert_string_equal(text, "usr/lib");
	assert_file(&p, "l/diff/etc/conf.d/sub/g", "g");
	assert_int_equal(fstatat(p.fd, "l/diff/h", &st, 0), 0);
	assert_int_equal(st.st_nlink, 2);
	assert_file(&p, "l/diff/sbin/new", "new");
	assert_false(exists(&p, "l/diff/usr/sbin"));
	assert_file(&p, "l/diff/var/run/pid", "1");
	assert_file(&p, "l/diff/was/x", "x");
	assert_true(exists(&p, "l/recipe"));
	assert_same_again(&p, "l", &t);
	strs_done(&lowers);
}

static void missing_parents_belong_to_root(void **state)
{
	auto_place p;
	auto_tar base, top;
	struct err e = ERR_INIT;
	struct strs lowers = {0};
	struct archive_entry *entry;
	struct stat st;
	char path[128];

	skip_unless_privileged();
	place_init(&p);
	tar_init(&base);
	tar_dir(&base, ".", 0700);
	entry = tar_entry("tmp", AE_IFDIR, 01777);
	archive_entry_set_uid(entry, 3);
	tar_put(&base, entry, NULL, 0);
	assert_ok(unpack_over(&p, "base", &base, NULL, &e), &e);
	tar_init(&top);
	tar_text(&top, "tmp/x", "x");
	tar_text(&top, "new/x", "x");
	snprintf(path, sizeof path, "%s/base/diff", p.dir);
	strs_add(&lowers, path);
	assert_ok(unpack_over(&p, "top", &top, &lowers, &e), &e);
	assert_int_equal(fstatat(p.fd, "top/diff/tmp", &st, 0), 0);
	assert_int_equal(st.st_mode, S_IFDIR | 0755);
	assert_int_equal(st.st_uid, 0);
	assert_int_equal(fstatat(p.fd, "top/diff/new", &st, 0), 0);
	assert_int_equal(st.st_mode, S_IFDIR | 0755);
	assert_int_equal(fstatat(p.fd, "top/diff", &st, 0), 0);
	assert_int_equal(st.st_mode, S_IFDIR | 0755);
	strs_done(&lowers);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(whiteouts_become_overlays),
		TEST(whiteouts_that_hide_nothing_are_left_out),
		TEST(whiteouts_may_alternate_between_directories),
		TEST(only_links_of_the_same_layer_are_followed),
		TEST(missing_parents_belong_to_root),
	};

	umask(077); /* modes must not depend on the umask */
	return RUN_TESTS(tests);
}
