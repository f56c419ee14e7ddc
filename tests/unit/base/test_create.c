/*
 * Tests of base/fs/create.h and base/fs/below.h.
 *
 * Each test has a directory "root" to work in, and beside it a file and a directory that must not
 * change. Symbolic links in the root point to them.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/file.h"
#include "base/fs/below.h"
#include "base/fs/create.h"

static const struct create_rules rules;
static const mode_t types[] = {S_IFREG, S_IFDIR, S_IFLNK, S_IFIFO};
static char top_path[64];
static int top, root;

static struct create_target target(const char *name)
{
	return (struct create_target){&rules, root, name, name};
}

static struct stat stat_of(int dir, const char *name)
{
	struct stat st;

	assert_int_equal(fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW), 0);
	return st;
}

static int create(const char *name, mode_t type, enum create_replace replace)
{
	struct create_target t = target(name);
	int rc = create_entry(&t, &(struct file_meta){.mode = type, .link = "x"}, replace, NULL,
			      NULL);

	if (rc > 0)
		close(rc);
	return MIN_OF(rc, 0);
}

static int set_up(void **state)
{
	auto_close int fd = -1;

	(void)snprintf(top_path, sizeof top_path, "/tmp/shoal-test-create-XXXXXX");
	assert_non_null(mkdtemp(top_path));
	top = open(top_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	assert_int_equal(mkdirat(top, "root", 0700), 0);
	assert_int_equal(mkdirat(top, "dir", 0700), 0);
	fd = openat(top, "dir/file", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	assert_int_equal(write(fd, "kept", 4), 4);
	root = openat(top, "root", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	assert_int_equal(symlinkat("../dir/file", root, "to-file"), 0);
	assert_int_equal(symlinkat("../dir", root, "to-dir"), 0);
	return 0;
}

static int tear_down(void **state)
{
	struct stat file = stat_of(top, "dir/file");

	assert_int_equal(file.st_mode, S_IFREG | 0600);
	assert_int_equal(file.st_size, 4);
	assert_int_equal(file.st_nlink, 1);
	assert_true(file.st_mtime > 1);
	assert_int_equal(stat_of(top, "dir").st_mode, S_IFDIR | 0700);
	close(root);
	close(top);
	return dir_remove(AT_FDCWD, top_path, NULL);
}

static void a_link_is_replaced_and_not_followed(void **state)
{
	for (size_t i = 0; i < 2 * ARRAY_LEN(types); i++) {
		char name[8];

		(void)snprintf(name, sizeof name, "%zu", i);
		assert_int_equal(symlinkat(i % 2 ? "../dir" : "../dir/file", root, name), 0);
		assert_int_equal(create(name, types[i / 2], CREATE_EXCLUSIVE), -EEXIST);
		assert_int_equal(create(name, types[i / 2], CREATE_REPLACE_TREE), 0);
		assert_int_equal(stat_of(root, name).st_mode & S_IFMT, types[i / 2]);
	}
}

static void a_name_cannot_leave_its_directory(void **state)
{
	static const char *const names[] = {"..", "../dir/file", "to-dir/file", "/"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		struct create_target t = target(names[i]), from = target("to-file");
		struct stat old;

		assert_int_equal(create(names[i], S_IFREG, CREATE_REPLACE_TREE), -EINVAL);
		assert_int_equal(create_hard_link(&t, &from, CREATE_REPLACE_TREE, NULL), -EINVAL);
		assert_int_equal(create_clear(&t, CREATE_REPLACE_TREE, &old, NULL), -EINVAL);
	}
	assert_int_equal(create(".", S_IFREG, CREATE_REPLACE_TREE), -EISDIR);
}

static void a_directory_is_replaced_only_on_request(void **state)
{
	assert_int_equal(create("d", S_IFDIR, CREATE_EXCLUSIVE), 0);
	assert_int_equal(symlinkat("../../dir", root, "d/link"), 0);
	assert_int_equal(create("d", S_IFDIR, CREATE_REPLACE_TREE), 0);
	assert_int_equal(create("d", S_IFREG, CREATE_REPLACE_FILE), -EISDIR);
	assert_true(S_ISLNK(stat_of(root, "d/link").st_mode));
	assert_int_equal(create("d", S_IFREG, CREATE_REPLACE_TREE), 0);
	assert_true(S_ISREG(stat_of(root, "d").st_mode));
}

/* The metadata claims a regular file, as if the name had been swapped since its creation. */
static void metadata_and_hard_links_do_not_reach_a_links_target(void **state)
{
	const struct file_meta m = {.mode = S_IFREG | 0777, .mtime.tv_sec = 1};
	struct create_target link = target("to-file"), second = target("second");

	assert_int_equal(create_set_meta(&link, -1, &m, META_MODE, NULL), -EOPNOTSUPP);
	assert_int_equal(create_set_meta(&link, -1, &m, META_TIME, NULL), 0);
	assert_int_equal(create_hard_link(&second, &link, CREATE_EXCLUSIVE, NULL), 0);
	assert_true(S_ISLNK(stat_of(root, "second").st_mode));
}

static void a_path_is_not_opened_through_a_link(void **state)
{
	struct create_target link = target("to-dir");

	assert_int_equal(open_below(root, "to-dir/file", O_RDONLY), -ELOOP);
	assert_int_equal(open_below(root, "to-file", O_RDONLY), -ELOOP);
	assert_int_equal(open_below(root, "../dir/file", O_RDONLY), -EXDEV);
	assert_int_equal(create_open_dir(&link, NULL), -ENOTDIR);
}

#define IN_ROOT(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		IN_ROOT(a_link_is_replaced_and_not_followed),
		IN_ROOT(a_name_cannot_leave_its_directory),
		IN_ROOT(a_directory_is_replaced_only_on_request),
		IN_ROOT(metadata_and_hard_links_do_not_reach_a_links_target),
		IN_ROOT(a_path_is_not_opened_through_a_link),
	};

	return RUN_TESTS(tests);
}
