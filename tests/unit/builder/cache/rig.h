/*
 * A store and a build cache in a temporary directory, for the tests of builder/cache.
 */
#pragma once

#include "unit/runtime/image/images.h"

#include "base/clock.h"
#include "builder/cache/cache.h"

struct rig {
	struct place place;
	struct image_store *store;
	struct build_cache *cache;
	struct cache_handle *handle;
};

static struct rig rig;
static struct err e;
static const struct build_state empty;

#define ok(call) assert_ok(call, &e)
#define RIG_TEST(fn) cmocka_unit_test_setup_teardown(fn, rig_setup, rig_teardown)

static inline void wait_briefly(uint64_t deadline_ms)
{
	assert_true(clock_mono_ms() < deadline_ms);
	usleep(1000);
}

/* Polls until the cache's thread has made `condition` true. */
#define wait_until(condition)                                        \
	for (uint64_t end_ = clock_mono_ms() + 60000; !(condition);) \
	wait_briefly(end_)

static inline void rig_start(void)
{
	rig.store = store_ok(&rig.place);
	ok(image_store_sweep(rig.store, &e));
	ok(build_cache_open(rig.store, -1, &rig.cache, &e));
}

static inline void build_end(void)
{
	cache_handle_close(TAKE_PTR(rig.handle));
}

/* Ends the current build, if any, and begins another. */
static inline void build_begin(void)
{
	build_end();
	ok(cache_handle_open(rig.cache, &rig.handle, &e));
}

static inline void rig_stop(void)
{
	build_end();
	build_cache_close(TAKE_PTR(rig.cache));
	image_store_close(TAKE_PTR(rig.store));
}

static inline void rig_restart(void)
{
	rig_stop();
	rig_start();
	build_begin();
}

static inline int rig_setup(void **state)
{
	place_init(&rig.place);
	rig_start();
	build_begin();
	return 0;
}

static inline int rig_teardown(void **state)
{
	rig_stop();
	place_done(&rig.place);
	return 0;
}

/* Runs a shell script in the directory `fd`, and asserts that it succeeds. */
static inline void shell_in(int fd, const char *script)
{
	auto_free char *command = xasprintf("set -e; cd /proc/%d/fd/%d; %s", getpid(), fd, script);

	if (system(command) != 0)
		fail_msg("this script failed: %s", script);
}

/* Runs a script on top of `parent`, and commits its changes. */
static inline int step_try(const struct build_state *parent, const char *script,
			   const int64_t *epoch_s, struct build_state *ret)
{
	auto_workspace w = {0};
	int root;

	ok(workspace_open(rig.handle, parent, &w, &e));
	ok(workspace_mount(&w, &root, &e));
	shell_in(root, script);
	close(root);
	return workspace_commit(&w, epoch_s, NULL, ret, &e);
}

static inline struct build_state step(const struct build_state *parent, const char *script)
{
	struct build_state state;

	ok(step_try(parent, script, NULL, &state));
	return state;
}

/* Runs a step and records it, with the key as its description. */
static inline struct build_state recorded(const char *key, const struct build_state *parent,
					  const char *script)
{
	struct build_state state = step(parent, script);

	ok(cache_handle_record(rig.handle, key, &state, key, &e));
	return state;
}

/* Ends the build's steps, and exports a state. */
static inline struct build_state exported(const struct build_state *state)
{
	struct build_state result;

	cache_handle_steps_done(rig.handle);
	ok(cache_handle_export(rig.handle, state, NULL, &result, &e));
	assert_string_equal(result.chain, state->exported);
	return result;
}

/* Asserts that a script succeeds in the state's root. */
static inline void check(const struct build_state *state, const char *script)
{
	auto_close int root = -1;

	ok(cache_handle_mount(rig.handle, state, &root, NULL, &e));
	shell_in(root, script);
}

static inline bool is_cached(const char *key)
{
	struct build_state state;
	int rc = cache_handle_lookup(rig.handle, key, &state, &e);

	ok(rc);
	return rc > 0;
}

/* Joins the descriptions, and frees the list. The result is valid until the next call. */
static inline const char *descriptions(struct build_usages *entries)
{
	static char text[1024];
	size_t n = 0;

	*text = '\0';
	for (size_t i = 0; i < entries->list.n && n < sizeof text; i++)
		n += (size_t)snprintf(text + n, sizeof text - n, "%s%.5s", i ? " " : "",
				      entries->list.v[i].description);
	table_done(&build_usages_table, entries);
	return text;
}

/* Returns the first five bytes of each entry's description, least recently used first. */
static inline const char *listed(const char *filter)
{
	char *filters[] = {(char *)filter};
	const struct build_prune which = {.filters = {filters, filter != NULL}};
	struct build_usages entries;

	ok(build_cache_usage(rig.cache, &which, &entries, &e));
	return descriptions(&entries);
}

static inline const char *pruned(struct build_prune which)
{
	struct build_usages entries;

	ok(build_cache_prune(rig.cache, &which, &entries, &e));
	return descriptions(&entries);
}
