/*
 * Tests for disk usage, image history and pruning in runtime/image/store/store.h.
 */
#include "unit/runtime/image/images.h"

#include "base/clock.h"
#include "runtime/image/snapshot/snapshot.h"

#define C1 "1111111111111111111111111111111111111111111111111111111111111111"

/* Creates an image with a shared 4-byte base layer, and a second layer with `content`. */
static struct sample *two_layers(const char *content, const char *more)
{
	struct sample *s = sample_new();

	tar_text(sample_layer(s), "base", "base");
	tar_text(sample_layer(s), "own", content);
	sample_end(s, more);
	return s;
}

static void a_history_names_each_step(void **state)
{
	auto_place p;
	auto_sample *s = two_layers(
		"123",
		",\"history\":[{\"created\":\"1970-01-01T00:00:05Z\",\"created_by\":\"ADD x\"},"
		"{\"created_by\":\"ENV a\",\"empty_layer\":true},"
		"{\"created_by\":\"RUN y\",\"comment\":\"c\"}]");
	auto_sample *bare = sample_simple("x", "");
	struct image_store *store;
	struct image_steps steps;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, s, "[\"a:1\",\"a:2\"]");
	load_sample(store, bare, "[\"bare:1\"]");
	assert_ok(image_steps(store, "a:1", "linux/amd64", &steps, &e), &e);
	assert_int_equal(steps.list.n, 3);
	assert_string_equal(steps.list.v[0].id, s->id);
	assert_string_equal(steps.list.v[0].created_by, "RUN y");
	assert_string_equal(steps.list.v[0].comment, "c");
	assert_int_equal(steps.list.v[0].size, 3);
	assert_int_equal(steps.list.v[0].tags.n, 2);
	assert_string_equal(steps.list.v[1].id, "<missing>");
	assert_int_equal(steps.list.v[1].size, 0);
	assert_int_equal(steps.list.v[2].size, 4);
	assert_int_equal(steps.list.v[2].created, 5);
	table_done(&image_steps_table, &steps);
	assert_ok(image_steps(store, "bare:1", NULL, &steps, &e), &e);
	assert_int_equal(steps.list.n, 0);
	assert_int_equal(image_steps(store, "a:1", "linux/arm64", &steps, &e), -ENOENT);
	assert_int_equal(image_steps(store, "a:3", NULL, &steps, &e), -ENOENT);
	image_store_close(store);
}

static const struct image *listed(const struct image_list *all, const struct sample *s)
{
	LIST_EACH (image, &all->images)
		if (strcmp(image->id, s->id) == 0)
			return image;
	fail_msg("%s is not listed", s->id);
	return NULL;
}

static void shared_layers_are_told_from_own_ones(void **state)
{
	auto_place p;
	auto_sample *a = two_layers("123", ""), *b = two_layers("12345", "");
	auto_sample *other = sample_simple("x", "");
	const struct image_filters details = {.details = true};
	struct image_store *store;
	struct image_list all;
	struct snapshot snapshot;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, a, "[\"a:1\"]");
	load_sample(store, b, "[\"b:1\"]");
	load_sample(store, other, "null");
	assert_ok(snapshot_prepare(store, C1, a->id, &snapshot, &e), &e);
	table_done(&snapshot_table, &snapshot);
	assert_ok(image_list(store, &details, &all, &e), &e);
	assert_int_equal(listed(&all, a)->shared_size, 4);
	assert_int_equal(listed(&all, a)->size, 7);
	assert_int_equal(listed(&all, a)->containers.n, 1);
	assert_string_equal(listed(&all, a)->containers.v[0], C1);
	assert_int_equal(listed(&all, b)->shared_size, 4);
	assert_int_equal(listed(&all, other)->shared_size, 0);
	table_done(&image_list_table, &all);
	assert_ok(image_list(store, NULL, &all, &e), &e);
	assert_int_equal(listed(&all, a)->shared_size, -1);
	table_done(&image_list_table, &all);
	image_store_close(store);
}

/* Prunes, and compares the number of removals and the bytes reclaimed. */
static void prune_is(struct image_store *store, const struct image_prune_options *options, size_t n,
		     int64_t bytes)
{
	struct image_pruned pruned;
	struct err e = ERR_INIT;

	assert_ok(image_prune(store, options, &pruned, &e), &e);
	assert_int_equal(pruned.removed.v.n, n);
	assert_int_equal(pruned.bytes, bytes);
	table_done(&image_pruned_table, &pruned);
}

static void pruning_leaves_what_is_used_or_not_meant(void **state)
{
	auto_place p;
	auto_sample *a = two_layers("123", ",\"created\":\"2024-01-01T00:00:00Z\"");
	auto_sample *b = two_layers("12345", ",\"config\":{\"Labels\":{\"keep\":\"1\"}}");
	auto_sample *used = sample_simple("used", ""), *bare = sample_simple("bare", "");
	struct strmap_entry names[] = {{(char *)"used:1", NULL}, {(char *)"used:2", NULL}};
	struct image_prune_options o = {.in_use = {names, ARRAY_LEN(names)}};
	char *keep = (char *)"keep", *keep_2 = (char *)"keep=2", *keep_1 = (char *)"keep=1";
	struct image_store *store;
	struct snapshot snapshot;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, a, "[\"a:1\",\"a:2\"]");
	load_sample(store, b, "[\"b:1\"]");
	load_sample(store, used, "[\"used:1\",\"used:2\"]");
	load_sample(store, bare, "null");
	assert_ok(snapshot_prepare(store, C1, used->id, &snapshot, &e), &e);
	table_done(&snapshot_table, &snapshot);
	prune_is(store, &o, 1, 4); /* the dangling image */
	prune_is(store, &o, 0, 0);
	o.tagged = true;
	o.until_ns = 1000 * NS_PER_SEC;
	prune_is(store, &o, 0, 0);
	o.until_ns = clock_wall_ns();
	prune_is(store, &o, 2, 3); /* both tags of a; the layer shared with b stays */
	o.until_ns = 0;
	o.not_label = (struct strs){&keep, 1};
	prune_is(store, &o, 0, 0);
	o.not_label = (struct strs){0};
	o.label = (struct strs){&keep_2, 1};
	prune_is(store, &o, 0, 0);
	o.label = (struct strs){&keep_1, 1};
	prune_is(store, &o, 1, 9);
	o.label = (struct strs){0};
	prune_is(store, &o, 0, 0); /* the last image is in use, and keeps both tags */
	assert_layers(&p, 1);
	image_store_close(store);
}

/* Between listing and removal, an image may gain a name, or its name may move to another image. */
static void a_name_that_moved_is_not_pruned(void **state)
{
	auto_place p;
	auto_sample *a = sample_simple("a", ""), *b = sample_simple("b", "");
	struct image_remove_options options = {.still = a->id};
	struct image_store *store;
	struct image_removed removed;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, a, "[\"a:1\"]");
	load_sample(store, b, "[\"x:1\"]");
	assert_int_equal(image_remove(store, "x:1", &options, &removed, &e), -ENOENT);
	assert_int_equal(image_remove(store, a->id, &options, &removed, &e), -ENOENT);
	assert_ok(image_remove(store, "a:1", &options, &removed, &e), &e);
	table_done(&image_removed_table, &removed);
	assert_layers(&p, 1);
	image_store_close(store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_history_names_each_step),
		TEST(shared_layers_are_told_from_own_ones),
		TEST(pruning_leaves_what_is_used_or_not_meant),
		TEST(a_name_that_moved_is_not_pruned),
	};

	return RUN_TESTS(tests);
}
