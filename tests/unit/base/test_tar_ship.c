/*
 * Tests of base/tar/tar_ship.h. tests/host/test_stack_ship.py shows what a task gets.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/limits/ship.h"
#include "base/tar/tar_ship.h"

static char base[] = "/tmp/shoal-test-ship-XXXXXX";
static int root;

static int setup(void **state)
{
	umask(022);
	root = mkdtemp(base) ? open(base, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
	return root < 0;
}

static int teardown(void **state)
{
	close(root);
	return dir_remove(AT_FDCWD, base, NULL);
}

static void put(const char *path, const char *text)
{
	auto_free char *dir = xasprintf("%s/%s", base, path);
	struct err e = ERR_INIT;

	*strrchr(dir, '/') = 0;
	assert_ok(dir_make(dir, 0755, &e), &e);
	assert_int_equal(file_write_unsynced(root, path, text, strlen(text), 0644), 0);
}

static struct tar_ship shipped_after(const char *path, struct tar_ship_usage *usage)
{
	struct tar_ship s = {.name = "content", .out = -1, .usage = usage};
	struct err e = ERR_INIT;

	assert_ok(tar_ship_path(&s, root, path, &e), &e);
	assert_true(tar_ship_digest_is_valid(s.digest));
	return s;
}

static bool digest_has_changed(const char *path, struct tar_ship *before)
{
	const struct tar_ship now = shipped_after(path, &(struct tar_ship_usage){0});
	const bool changed = strcmp(now.digest, before->digest) != 0;

	memcpy(before->digest, now.digest, sizeof now.digest);
	return changed;
}

static void assert_refused_after(const char *path, struct tar_ship_usage usage, const char *why)
{
	struct tar_ship s = {.name = "content", .out = -1, .usage = &usage};
	struct err e = ERR_INIT;

	assert_int_equal(tar_ship_path(&s, root, path, &e), -EINVAL);
	assert_contains(err_text(&e), why);
}

static void assert_refused(const char *path, const char *why)
{
	assert_refused_after(path, (struct tar_ship_usage){0}, why);
}

static void assert_accepted(const char *path)
{
	(void)shipped_after(path, &(struct tar_ship_usage){0});
}

static void the_digest_depends_only_on_names_content_modes_and_links(void **state)
{
	const struct timespec times[] = {{1, 0}, {1, 0}};
	struct tar_ship s = {0};

	put("a/d/f", "1");
	assert_true(digest_has_changed("a", &s));
	assert_int_equal(utimensat(root, "a/d/f", times, 0), 0);
	assert_int_equal(linkat(root, "a/d/f", root, "hard", 0), 0);
	put("a/.git/HEAD", "x");
	put("a/d/.git", "x");
	assert_int_equal(fchmodat(root, "a/d/f", 04644, 0), 0);
	assert_int_equal(renameat(root, "a", root, "b"), 0);
	assert_false(digest_has_changed("b", &s));
	put("b/d/f", "2");
	assert_true(digest_has_changed("b", &s));
	assert_int_equal(fchmodat(root, "b/d/f", 0755, 0), 0);
	assert_true(digest_has_changed("b", &s));
	assert_int_equal(renameat(root, "b/d/f", root, "b/d/g"), 0);
	assert_true(digest_has_changed("b", &s));
	assert_int_equal(symlinkat("d/g", root, "b/link"), 0);
	assert_true(digest_has_changed("b", &s));
}

static void files_in_memory_give_the_same_archive_as_on_a_disk(void **state)
{
	struct tar_ship_file files[] = {{"a.txt", "1", 1}, {"a/c/d", "", 0},   {"a/b", "#!/x", 4},
					{"ab/c", "3", 1},  {".git/x", "4", 1}, {"a/e", "5", 1}};
	struct tar_ship s = {.name = "content", .out = -1, .usage = &(struct tar_ship_usage){0}};
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(files); i++) {
		auto_free char *path = xasprintf("same/%s", files[i].path);

		put(path, files[i].p);
	}
	assert_int_equal(fchmodat(root, "same/a/b", 0755, 0), 0);
	assert_ok(tar_ship_files(&s, "same", files, ARRAY_LEN(files), &e), &e);
	assert_false(digest_has_changed("same", &s));
	/* A change of this value replaces every task that mounts shipped files. */
	assert_string_equal(
		s.digest,
		"sha256:28d97cde3f1d8ba1bd48d692bd04a00371b596dc34d618bbacad7901238a5dd4");
	assert_ok(tar_ship_files(&s, "x", &(struct tar_ship_file){"", "1", 1}, 1, &e), &e);
	assert_false(digest_has_changed("same/a.txt", &s));
}

static void a_name_cannot_be_a_file_and_a_directory(void **state)
{
	struct tar_ship_file files[] = {{"a/b", "1", 1}, {"a.b", "1", 1}, {"a", "1", 1}};
	struct tar_ship s = {.name = "content", .out = -1, .usage = &(struct tar_ship_usage){0}};
	struct err e = ERR_INIT;

	assert_int_equal(tar_ship_files(&s, "x", files, ARRAY_LEN(files), &e), -EINVAL);
	assert_contains(err_text(&e), "a is both a file and a directory");
}

static void a_missing_source_or_an_empty_directory_is_meant_for_data(void **state)
{
	put("data/.gitkeep", "");
	put("data/logs/.gitignore", "*\n");
	put("default.conf", "");
	assert_refused("gone", "named volume");
	assert_refused("default.conf/below", "named volume");
	assert_refused("data", "named volume");
	assert_accepted("default.conf");
	put("data/__init__.py", "");
	assert_accepted("data");
}

static void links_cannot_lead_outside(void **state)
{
	static const char *const outside[] = {"../other", "/etc/hosts", "here/../other",
					      "missing/../../other", "../links/f"};
	static const char *const inside[] = {"f", "missing", "link", "here/f"};

	put("links/f", "1");
	put("other", "1");
	assert_int_equal(symlinkat(".", root, "links/here"), 0);
	for (size_t i = 0; i < ARRAY_LEN(outside) + ARRAY_LEN(inside); i++) {
		const bool out = i < ARRAY_LEN(outside);

		assert_int_equal(symlinkat(out ? outside[i] : inside[i - ARRAY_LEN(outside)], root,
					   "links/link"),
				 0);
		if (out)
			assert_refused("links", "link is a link that leads outside");
		else
			assert_accepted("links");
		assert_int_equal(unlinkat(root, "links/link", 0), 0);
	}
	assert_int_equal(symlinkat("links/f", root, "alias"), 0);
	assert_accepted("alias");
	assert_int_equal(symlinkat("..", root, "up"), 0);
	assert_refused("up", "within the stack's directory");
}

static void what_an_image_cannot_have_is_refused_by_name(void **state)
{
	put("wh/.wh.\033x", "1");
	assert_refused("wh", ".wh.?x starts with .wh.");
	put("special/f", "1");
	assert_int_equal(mkfifoat(root, "special/fifo", 0600), 0);
	assert_refused("special", "fifo is a socket, FIFO or device");
	assert_refused("special/fifo", "it is a socket, FIFO or device");
	put("repository/.git/HEAD", "1");
	assert_refused("repository/.git/HEAD", ".git is never shipped");
}

static void the_size_and_the_count_are_limited_for_all_sources_together(void **state)
{
	auto_close int out = memfd_create("archive", MFD_CLOEXEC);
	struct tar_ship_usage one = {0};
	struct tar_ship s = {.name = "content", .out = out, .usage = &one};
	struct err e = ERR_INIT;

	put("limited/f", "1");
	assert_ok(tar_ship_path(&s, root, "limited", &e), &e);
	assert_int_equal(one.bytes, lseek(out, 0, SEEK_END));
	assert_int_equal(one.files, 2);
	(void)shipped_after("limited", &(struct tar_ship_usage){LIMIT_SHIP_BYTES - one.bytes,
								LIMIT_SHIP_FILES - one.files});
	assert_refused_after("limited",
			     (struct tar_ship_usage){.bytes = LIMIT_SHIP_BYTES - one.bytes + 1},
			     "more than 512 MiB");
	assert_refused_after("limited", (struct tar_ship_usage){.files = LIMIT_SHIP_FILES - 1},
			     "more than 100000 files");
}

/* Returns the result for a path of `len` bytes, with a slash at every multiple of `step`. */
static int path_try(size_t len, size_t step)
{
	struct tar_ship s = {.name = "content", .out = -1, .usage = &(struct tar_ship_usage){0}};
	auto_free char *path = xcalloc(1, len + 1);
	struct err e = ERR_INIT;

	for (size_t i = 0; i < len; i++)
		path[i] = (i + 1) % step ? 'a' : '/';
	return tar_ship_files(&s, "x", &(struct tar_ship_file){path, "1", 1}, 1, &e);
}

static void the_depth_and_the_length_of_a_path_are_limited(void **state)
{
	assert_int_equal(path_try(2 * LIMIT_SHIP_DEPTH + 1, 2), 0);
	assert_int_equal(path_try(2 * LIMIT_SHIP_DEPTH + 3, 2), -EINVAL);
	assert_int_equal(path_try(LIMIT_SHIP_PATH, 200), 0);
	assert_int_equal(path_try(LIMIT_SHIP_PATH + 1, 200), -EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_digest_depends_only_on_names_content_modes_and_links),
		TEST(files_in_memory_give_the_same_archive_as_on_a_disk),
		TEST(a_name_cannot_be_a_file_and_a_directory),
		TEST(a_missing_source_or_an_empty_directory_is_meant_for_data),
		TEST(links_cannot_lead_outside),
		TEST(what_an_image_cannot_have_is_refused_by_name),
		TEST(the_size_and_the_count_are_limited_for_all_sources_together),
		TEST(the_depth_and_the_length_of_a_path_are_limited),
	};

	return RUN_TESTS_WITH(tests, setup, teardown);
}
