/*
 * Tests for the records of the build cache: ownership of layers, crashes, pruning and eviction.
 */
#include "unit/builder/cache/rig.h"

#include <sys/wait.h>

#include "base/limits/build/cache.h"
#include "builder/cache/cache_impl.h"
#include "runtime/image/snapshot/snapshot.h"

#define KB "head -c 1000 /dev/urandom >"

static struct build_state base_load(void)
{
	auto_sample *s = sample_simple("base", "");
	struct build_state base;

	load_sample(rig.store, s, "[\"base:1\"]");
	ok(cache_handle_image(rig.handle, s->id, &base, &e));
	return base;
}

static void base_remove(void)
{
	struct image_removed removed;

	ok(image_remove(rig.store, "base:1", NULL, &removed, &e));
	table_done(&image_removed_table, &removed);
}

static void an_unused_cache_creates_nothing(void **state)
{
	rig_stop();
	ok(dir_remove(rig.place.fd, "build-cache", &e));
	rig_start();
	assert_string_equal(listed(NULL), "");
	assert_string_equal(pruned((struct build_prune){.all = true}), "");
	assert_false(exists(&rig.place, "build-cache"));
}

static void records_survive_a_restart(void **state)
{
	struct build_state a = recorded("a", &empty, "echo 1 >a"), found;
	auto_free char *text = NULL;

	recorded("b", &a, "echo 2 >b");
	step(&a, "echo unrecorded >c");
	ok(cache_handle_record_text(rig.handle, "none", &empty, "none", "text", &e));
	rig_restart();
	assert_layers(&rig.place, 2);
	assert_int_equal(cache_handle_lookup(rig.handle, "a", &found, &e), 1);
	assert_string_equal(found.chain, a.chain);
	assert_int_equal(found.created_ns, a.created_ns);
	assert_int_equal(cache_handle_lookup(rig.handle, "b", &found, &e), 1);
	check(&found, "test -s a -a -s b");
	assert_int_equal(cache_handle_lookup_text(rig.handle, "none", &found, &text, &e), 1);
	assert_string_equal(text, "text");
	assert_false(is_cached("c"));
	assert_true(exists(&rig.place, "layers/1/disposable"));
}

static void a_replaced_record_frees_its_layer(void **state)
{
	recorded("a", &empty, "echo 1 >a");
	recorded("a", &empty, "echo 2 >a");
	build_end();
	wait_until(!exists(&rig.place, "layers/1"));
	assert_string_equal(listed(NULL), "a");
}

static void the_cache_keeps_a_removed_base(void **state)
{
	struct build_state base = base_load(), top;
	struct image_usage usage;

	top = recorded("top", &base, KB "a");
	assert_string_equal(listed("shared"), "layer");
	ok(image_usage(rig.store, &usage, &e));
	assert_int_equal(usage.layers_size, strlen("base"));
	base_remove();
	rig_restart();
	assert_string_equal(listed("private"), "top layer");
	assert_true(is_cached("top"));
	check(&top, "test -s file");
	assert_string_equal(pruned((struct build_prune){.all = true}), "");
	build_end();
	assert_string_equal(pruned((struct build_prune){0}), "top layer");
	wait_until(n_entries(&rig.place, "trash") == 0);
	assert_layers(&rig.place, 0);
}

/* A collection reads every layer of the cache. Here it would show by deleting the second layer. */
static void removing_a_container_collects_only_if_its_image_is_gone(void **state)
{
	auto_sample *s = sample_simple("base", "");
	auto_free char *first = xasprintf("%064d", 1), *second = xasprintf("%064d", 2);
	struct image_removed removed;
	struct snapshot snapshot;

	load_sample(rig.store, s, "[\"base:1\"]");
	ok(snapshot_prepare(rig.store, first, s->id, &snapshot, &e));
	table_done(&snapshot_table, &snapshot);
	ok(snapshot_prepare(rig.store, second, s->id, &snapshot, &e));
	table_done(&snapshot_table, &snapshot);
	cached_layer_unpin(rig.store, step(&empty, "touch a").layer); /* now nothing keeps it */
	ok(snapshot_remove(rig.store, first, &e));
	assert_true(exists(&rig.place, "layers/2"));
	ok(image_remove(rig.store, s->id, &(struct image_remove_options){.force = true}, &removed,
			&e));
	table_done(&image_removed_table, &removed);
	assert_true(exists(&rig.place, "layers/1"));
	ok(snapshot_remove(rig.store, second, &e));
	assert_false(exists(&rig.place, "layers/1"));
}

/* A crash can leave the mark, and with it an older database would delete the image's files. */
static void a_cached_layer_of_an_image_is_not_disposable(void **state)
{
	struct build_state base = base_load();

	recorded("a", &base, "touch a");
	assert_int_equal(mknodat(rig.place.fd, "layers/1/disposable", S_IFREG | 0600, 0), 0);
	rig_restart();
	assert_false(exists(&rig.place, "layers/1/disposable"));
	assert_true(exists(&rig.place, "layers/2/disposable"));
}

static void a_layer_that_is_released_and_recorded_again_is_kept(void **state)
{
	struct build_state a;

	pthread_mutex_lock(&rig.cache->maintenance);
	a = step(&empty, "touch a");
	build_begin();
	assert_int_equal(cache_handle_chain(rig.handle, a.chain, &a, &e), 1);
	ok(cache_handle_record(rig.handle, "a", &a, "a", &e));
	cache_persist(rig.cache);
	cache_collect(rig.cache);
	pthread_mutex_unlock(&rig.cache->maintenance);
	rig_restart();
	assert_true(is_cached("a"));
}

static void a_prune_deletes_layers_in_batches(void **state)
{
	for (int i = 0; i <= LIMIT_BUILD_CACHE_DROP; i++) {
		auto_free char *key = xasprintf("%d", i), *path = NULL;
		auto_workspace w = {0};
		struct build_state top;

		ok(workspace_open(rig.handle, &empty, &w, &e));
		path = xasprintf("%s/%s", w.upper, key);
		assert_int_equal(mknod(path, S_IFREG | 0600, 0), 0);
		ok(workspace_commit(&w, NULL, NULL, &top, &e));
		ok(cache_handle_record(rig.handle, key, &top, key, &e));
	}
	build_end();
	pruned((struct build_prune){0});
	assert_layers(&rig.place, 0);
}

static void only_a_full_prune_removes_shared_entries(void **state)
{
	struct build_state base = base_load();

	recorded("same", &base, ":");
	recorded("top", &base, KB "a");
	build_end();
	assert_string_equal(pruned((struct build_prune){0}), "top");
	assert_string_equal(pruned((struct build_prune){.all = true}), "same");
	assert_true(exists(&rig.place, "layers/1/diff/file"));
}

/* Only a build's end, or LIMIT_BUILD_CACHE_SYNC_MS, makes its layers durable. */
static void a_crash_forgets_the_layers_that_were_not_synced(void **state)
{
	int status;
	pid_t child;

	rig_stop();
	child = fork();
	if (child == 0) {
		rig_start();
		build_begin();
		recorded("early", &empty, "echo 1 >a");
		assert_true(cache_lock(rig.cache)->due_ns <=
			    clock_mono_ns() + LIMIT_BUILD_CACHE_SYNC_MS * NS_PER_MS);
		assert_true(rig.cache->due_ns > 0);
		cache_unlock_at(&rig.cache);
		cache_persist(rig.cache);
		recorded("late", &empty, "echo 2 >a");
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	rig_start();
	assert_layers(&rig.place, 1);
	build_begin();
	assert_true(is_cached("early"));
	assert_false(is_cached("late"));
}

static void a_damaged_database_empties_the_cache(void **state)
{
	recorded("a", &empty, "echo 1 >a");
	rig_stop();
	shell_in(rig.place.fd, "cd build-cache; rm -f cache.db-*; seq 5000 >cache.db");
	rig_start();
	build_begin();
	assert_false(is_cached("a"));
	assert_int_equal(n_entries(&rig.place, "layers"), 1);
}

/* Records a, a1 on top of it, b and c, and uses them in the order b, a1, c. */
static void four_entries(void)
{
	struct build_state a = recorded("a", &empty, KB "a");

	recorded("a1", &a, KB "a1");
	recorded("b", &empty, KB "b");
	recorded("c", &empty, KB "c");
	assert_true(is_cached("a1") && is_cached("c"));
	build_end();
}

static void a_prune_stops_at_its_target(void **state)
{
	four_entries();
	assert_string_equal(listed(NULL), "b a1 a c");
	assert_string_equal(pruned((struct build_prune){.unused_ns = 3600 * NS_PER_SEC}), "");
	assert_string_equal(pruned((struct build_prune){.min_free_bytes = 1}), "");
	assert_string_equal(pruned((struct build_prune){.keep_bytes = 3000}), "b");
	assert_string_equal(pruned((struct build_prune){.max_used_bytes = 2999}), "a1");
	assert_string_equal(
		pruned((struct build_prune){.min_free_bytes = INT64_MAX, .keep_bytes = 1000}), "a");
	assert_string_equal(pruned((struct build_prune){.unused_ns = 1}), "c");
}

static void filters_select_entries(void **state)
{
	static const char *const cases[][2] = {{"description==a", "a"},
					       {"description~=^a", "a1 a"},
					       {"description~=/^[b,c]/", "b c"},
					       {"type==regular, description!=\"b\"", "a1 a c"},
					       {"parents", "a1"},
					       {"inuse", ""},
					       {"shared==false,parent", "a1"},
					       {"private==,description==c", "c"},
					       {"mutable", ""},
					       {"type==\"\"", ""}};
	static const char *const invalid[] = {"size==1", "type=regular", "id==\"a", ",", "inuse,x"};
	char *two[] = {(char *)"description==a", (char *)"description==b"};
	struct build_usages entries;

	four_entries();
	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		assert_string_equal(listed(cases[i][0]), cases[i][1]);
	for (size_t i = 0; i < ARRAY_LEN(invalid); i++) {
		char *filter = (char *)invalid[i];
		const struct build_prune which = {.filters = {&filter, 1}};

		assert_int_equal(build_cache_prune(rig.cache, &which, &entries, &e), -EINVAL);
	}
	assert_string_equal(pruned((struct build_prune){.filters = {two, 2}}),
			    "b"); /* a1 needs a */
}

static void a_slow_filter_fails_and_removes_nothing(void **state)
{
	/* The second matches the last entry, but only after 2^n attempts for an ID of n bytes. */
	char *filters[] = {(char *)"description==b", (char *)"description==c,id~=(.|.)*[!?]|.$"};
	const struct build_prune which = {.filters = {filters, ARRAY_LEN(filters)}};
	struct build_usages entries;

	four_entries();
	assert_int_equal(build_cache_usage(rig.cache, &which, &entries, &e), -EINVAL);
	assert_int_equal(build_cache_prune(rig.cache, &which, &entries, &e), -EINVAL);
	assert_non_null(strstr(e.msg, "too long to match"));
	assert_string_equal(listed(NULL), "b a1 a c");
}

static void the_least_recently_used_entries_are_evicted(void **state)
{
	struct cache_handle *running;
	struct build_state held;

	four_entries();
	ok(cache_handle_open(rig.cache, &running, &e));
	assert_int_equal(cache_handle_lookup(running, "b", &held, &e), 1);
	build_begin();
	assert_true(is_cached("c"));
	build_cache_limit(rig.cache, 2000);
	build_end();
	wait_until(strcmp(listed(NULL), "b c") == 0);
	build_cache_limit(rig.cache, 1);
	build_begin();
	build_end();
	wait_until(strcmp(listed(NULL), "b") == 0);
	cache_handle_close(running);
	wait_until(n_entries(&rig.place, "layers") == 1);
}

static void records_and_descriptions_are_limited(void **state)
{
	char text[LIMIT_BUILD_CACHE_DESCRIPTION + 2] = "";
	struct build_usages entries;

	memset(text, 'x', LIMIT_BUILD_CACHE_DESCRIPTION - 1);
	memcpy(text + LIMIT_BUILD_CACHE_DESCRIPTION - 1, "\xc3\xa4", 2);
	for (int i = 0; i <= LIMIT_BUILD_CACHE_RECORDS; i++) {
		auto_free char *key = xasprintf("%d", i);

		ok(cache_handle_record(rig.handle, key, &empty, i ? "" : text, &e));
	}
	assert_true(is_cached("0"));
	ok(cache_evict(rig.cache, &e));
	assert_false(is_cached("1"));
	assert_true(is_cached("2"));
	ok(build_cache_usage(rig.cache, &(struct build_prune){0}, &entries, &e));
	assert_int_equal(strlen(entries.list.v[0].description), LIMIT_BUILD_CACHE_DESCRIPTION - 1);
	table_done(&build_usages_table, &entries);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(an_unused_cache_creates_nothing),
		RIG_TEST(records_survive_a_restart),
		RIG_TEST(a_replaced_record_frees_its_layer),
		RIG_TEST(the_cache_keeps_a_removed_base),
		RIG_TEST(removing_a_container_collects_only_if_its_image_is_gone),
		RIG_TEST(a_cached_layer_of_an_image_is_not_disposable),
		RIG_TEST(a_layer_that_is_released_and_recorded_again_is_kept),
		RIG_TEST(a_prune_deletes_layers_in_batches),
		RIG_TEST(only_a_full_prune_removes_shared_entries),
		RIG_TEST(a_crash_forgets_the_layers_that_were_not_synced),
		RIG_TEST(a_damaged_database_empties_the_cache),
		RIG_TEST(a_prune_stops_at_its_target),
		RIG_TEST(filters_select_entries),
		RIG_TEST(a_slow_filter_fails_and_removes_nothing),
		RIG_TEST(the_least_recently_used_entries_are_evicted),
		RIG_TEST(records_and_descriptions_are_limited),
	};

	return is_privileged() ? RUN_TESTS(tests) : SKIP_TESTS(tests, NEEDS_PRIVILEGES);
}
