/*
 * Tests for the directories of the build cache: sharing modes, sizes and crashes.
 */
#include "unit/builder/cache/rig.h"

#include "base/limits/build/cache.h"

static struct cache_dir *open_with(struct cache_dir_options options)
{
	struct cache_dir *dir;

	options.description = options.key;
	ok(cache_dir_open(rig.handle, &options, NULL, &dir, &e));
	return dir;
}

static struct cache_dir *open_mount(const char *key, enum cache_sharing sharing)
{
	return open_with((struct cache_dir_options){.key = key, .sharing = sharing});
}

/* Uses a directory once, and returns whether it was fresh. */
static bool use(struct cache_dir_options options)
{
	struct cache_dir *dir = open_with(options);
	bool fresh = dir->fresh;

	cache_dir_ready(dir);
	cache_dir_close(dir, false);
	return fresh;
}
#define USE(...) use((struct cache_dir_options){__VA_ARGS__})

/* Returns whether opening the directory would wait. */
static bool must_wait(const char *key, enum cache_sharing sharing)
{
	const struct cache_dir_options options = {.key = key, .sharing = sharing};
	struct cache_dir *dir = NULL;
	struct cancel cancel;
	int rc;

	cancel_init(&cancel);
	cancel_signal(&cancel);
	rc = cache_dir_open(rig.handle, &options, &cancel, &dir, &e);
	cache_dir_close(dir, false);
	cancel_done(&cancel);
	return rc == -ECANCELED;
}

static void a_directory_lasts_once_it_is_ready(void **state)
{
	struct cache_dir *dir = open_mount("a", CACHE_SHARED);
	struct build_usages entries;

	assert_true(must_wait("a", CACHE_SHARED));
	cache_dir_close(dir, false);
	dir = open_mount("a", CACHE_SHARED);
	assert_true(dir->fresh);
	shell_in(dir->fd, "mkdir d; echo 1234 >d/file");
	cache_dir_ready(dir);
	cache_dir_close(dir, false);
	assert_true(USE(.key = "a", .type = CACHE_DIR_LOCAL));
	rig_restart();
	ok(build_cache_usage(rig.cache, &(struct build_prune){0}, &entries, &e));
	assert_string_equal(entries.list.v[0].type, "exec.cachemount");
	assert_int_equal(entries.list.v[0].size, 5);
	table_done(&build_usages_table, &entries);
	assert_false(USE(.key = "a", .type = CACHE_DIR_LOCAL));
	dir = open_mount("a", CACHE_SHARED);
	shell_in(dir->fd, "test -s d/file");
	cache_dir_close(dir, true);
	assert_true(USE(.key = "a"));
}

static void a_temporary_directory_is_removed(void **state)
{
	assert_true(USE(.key = NULL));
	assert_string_equal(listed(NULL), "");
	assert_int_equal(n_entries(&rig.place, "ingest"), 0);
}

static void *open_locked(void *arg)
{
	return open_mount("a", CACHE_LOCKED);
}

static void sharing_modes_decide_about_a_second_user(void **state)
{
	struct cache_dir *first = open_mount("a", CACHE_SHARED), *second;
	auto_free char *path = xstrdup(first->path);
	pthread_t thread;

	cache_dir_ready(first);
	second = open_mount("a", CACHE_SHARED);
	assert_string_equal(second->path, path);
	cache_dir_close(second, false);
	second = open_mount("a", CACHE_PRIVATE);
	assert_true(second->fresh);
	cache_dir_close(second, false);
	assert_true(must_wait("a", CACHE_LOCKED));
	assert_int_equal(pthread_create(&thread, NULL, open_locked, NULL), 0);
	cache_dir_close(first, false);
	assert_int_equal(pthread_join(thread, (void **)&first), 0);
	assert_string_equal(first->path, path);
	assert_true(USE(.key = "a")); /* a locked directory is not shared */
	cache_dir_close(first, false);
}

static void a_build_resets_a_directory_once(void **state)
{
	struct cache_dir *old = open_mount("a", CACHE_SHARED);

	cache_dir_ready(old);
	build_begin();
	assert_true(USE(.key = "a", .reset = true));
	assert_false(USE(.key = "a", .reset = true));
	shell_in(old->fd, "touch still-usable");
	cache_dir_close(old, false);
	assert_int_equal(n_entries(&rig.place, "build-cache/dirs"), 1);
}

static void a_handle_protects_closed_directories(void **state)
{
	USE(.key = "a");
	assert_string_equal(pruned((struct build_prune){0}), "");
	build_end();
	assert_string_equal(pruned((struct build_prune){0}), "a");
	assert_int_equal(n_entries(&rig.place, "build-cache/dirs"), 0);
}

static void a_crash_drops_what_cannot_be_trusted(void **state)
{
	USE(.key = "mount");
	USE(.key = "local", .type = CACHE_DIR_LOCAL);
	shell_in(rig.place.fd, "cp build-cache/modified marker; mkdir build-cache/dirs/orphan");
	rig_stop();
	shell_in(rig.place.fd, "test ! -e build-cache/modified; mv marker build-cache/modified");
	rig_start();
	assert_string_equal(listed(NULL), "mount");
	assert_int_equal(n_entries(&rig.place, "build-cache/dirs"), 1);
	rig_stop();
	shell_in(rig.place.fd, "echo another boot >build-cache/modified");
	rig_start();
	assert_string_equal(listed(NULL), "");
}

static void the_number_of_directories_is_limited(void **state)
{
	for (int i = 0; i <= LIMIT_BUILD_CACHE_DIRS; i++) {
		auto_free char *key = xasprintf("%d", i);

		USE(.key = key);
	}
	USE(.key = "0");
	build_end();
	wait_until(n_entries(&rig.place, "build-cache/dirs") == LIMIT_BUILD_CACHE_DIRS);
	assert_string_equal(listed("description~=^[012]$"), "2 0");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(a_directory_lasts_once_it_is_ready),
		RIG_TEST(a_temporary_directory_is_removed),
		RIG_TEST(sharing_modes_decide_about_a_second_user),
		RIG_TEST(a_build_resets_a_directory_once),
		RIG_TEST(a_handle_protects_closed_directories),
		RIG_TEST(a_crash_drops_what_cannot_be_trusted),
		RIG_TEST(the_number_of_directories_is_limited),
	};

	return RUN_TESTS(tests);
}
