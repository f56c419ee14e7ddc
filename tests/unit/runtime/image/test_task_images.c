/*
 * Tests for task images and holds (runtime/image/store/store_task.h and store_hold.h), and for
 * databases that earlier releases wrote.
 */
#include "unit/runtime/image/images.h"

#include "base/clock.h"
#include "base/db/db.h"
#include "runtime/image/snapshot/snapshot.h"
#include "runtime/image/store/store_built.h"
#include "runtime/image/store/store_hold.h"
#include "runtime/image/store/store_impl.h"
#include "runtime/image/store/store_task.h"

#define C1 "1111111111111111111111111111111111111111111111111111111111111111"
#define NAME "docker.io/library/a:1"

/* Adds an image without layers, as a pull does. */
static void pull(struct image_store *store, const struct sample *s, const char *name, bool for_task)
{
	const struct strs names = {(char **)(uintptr_t)&name, name != NULL};
	const struct ingest_image image = {.id = s->id,
					   .config_text = s->config.p,
					   .config_n = s->config.len,
					   .names = &names,
					   .for_task = for_task};
	struct err e = ERR_INIT;
	struct ingest *in;

	assert_ok(ingest_open(store, &in, &e), &e);
	assert_ok(ingest_publish(in, &image, 1, &e), &e);
	ingest_close(in);
}

static struct sample *sample_empty(void)
{
	struct sample *s = sample_new();

	sample_end(s, "");
	return s;
}

/* Returns how many unused task images there are, and the first in `ret` unless that is NULL. */
static size_t n_unused(struct image_store *store, struct unused_image *ret)
{
	struct unused_images all;
	struct err e = ERR_INIT;

	assert_ok(image_list_unused(store, NULL, NULL, &all, &e), &e);
	if (ret && all.n)
		*ret = all.v[0];
	free(all.v);
	return all.n;
}

static int remove_image(struct image_store *store, const char *ref, bool force)
{
	struct image_removed removed;
	int rc = image_remove(store, ref, &(struct image_remove_options){.force = force}, &removed,
			      &ERR_INIT);

	table_done(&image_removed_table, &removed);
	return rc;
}

static void whatever_a_user_does_claims_the_image(void **state)
{
	enum { LOAD, LOAD_NAMELESS, TAG, SAME_TAG, PULL, CLAIM, ACTIONS };
	auto_place p;
	auto_sample *s = sample_empty();
	struct image_store *store;
	struct image_removed removed;
	struct unused_image listed;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	for (int action = 0; action < ACTIONS; action++) {
		pull(store, s, NULL, true);
		assert_ok(image_tag_copy(store, s->id, "a:1", false, &e), &e);
		assert_ok(image_name_for_task(store, s->id, "docker.io/library/a:2", &e), &e);
		assert_int_equal(n_unused(store, &listed), 1);
		assert_false(listed.in_registry);
		if (action == LOAD || action == LOAD_NAMELESS)
			load_sample(store, s, action == LOAD ? "[\"a:1\"]" : "null");
		else if (action == TAG || action == SAME_TAG)
			assert_ok(image_tag(store, s->id, action == TAG ? "b:1" : "a:1", &e), &e);
		else if (action == PULL)
			pull(store, s, NAME, false);
		else
			assert_ok(image_claim(store, s->id, &e), &e);
		pull(store, s, NAME, true);
		assert_ok(image_name_for_task(store, s->id, NAME, &e), &e);
		assert_int_equal(n_unused(store, NULL), 0);
		assert_int_equal(image_collect(store, &listed, &removed, &e), -EBUSY);
		assert_int_equal(remove_image(store, s->id, true), 0);
	}
	assert_int_equal(image_claim(store, s->id, &e), -ENOENT);
	assert_memory_equal(err_text(&e), "No such image: sha256:", 22);
	image_store_close(store);
}

static void a_hold_or_a_container_protects_the_image(void **state)
{
	auto_place p;
	auto_sample *s = sample_empty();
	struct image_hold hold = {0};
	struct image_store *store;
	struct image_removed removed;
	struct image_pruned pruned;
	struct unused_image listed;
	struct snapshot snapshot;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	image_hold_add(store, &hold, "a:1");
	pull(store, s, NAME, true);
	assert_int_equal(n_unused(store, &listed), 1);
	assert_int_equal(image_collect(store, &listed, &removed, &e), -EBUSY);
	assert_int_equal(remove_image(store, "a:1", false), -EBUSY);
	assert_ok(image_prune(store, &(struct image_prune_options){.tagged = true}, &pruned, &e),
		  &e);
	assert_int_equal(pruned.removed.v.n, 0);
	assert_ok(snapshot_prepare(store, C1, s->id, &snapshot, &e), &e);
	table_done(&snapshot_table, &snapshot);
	image_hold_release(store, &hold);
	assert_int_equal(n_unused(store, NULL), 0);
	assert_int_equal(image_collect(store, &listed, &removed, &e), -EBUSY);
	assert_ok(snapshot_remove(store, C1, &e), &e);
	assert_int_equal(image_collect(store, &listed, &removed, &e), -EBUSY);
	assert_int_equal(n_unused(store, &listed), 1);
	assert_ok(image_collect(store, &listed, &removed, &e), &e);
	assert_string_equal(removed.untagged.v[0], "a:1");
	table_done(&image_removed_table, &removed);
	image_store_close(store);
}

static void build(struct image_store *store, const char *author, const char *name,
		  char ret[DIGEST_TEXT_LEN + 1])
{
	auto_free char *config =
		xasprintf("{\"author\":\"%s\",\"os\":\"linux\",\"architecture\":\"amd64\","
			  "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[]}}",
			  author);
	const struct built_images images = {{&(struct built_image){.config = config}, 1}};
	const struct strs names = {(char **)(uintptr_t)&name, name != NULL};
	struct err e = ERR_INIT;

	assert_ok(image_add_built(store, &images, &names, ret, &e), &e);
}

/* Returns whether `id` is the one obsolete image. `needed` is in the history unless it is NULL. */
static bool is_obsolete(struct image_store *store, const char *id, char *needed,
			struct unused_image *ret)
{
	const struct strs history = {&needed, needed != NULL};
	struct unused_images all;
	struct err e = ERR_INIT;

	assert_ok(image_list_unused(store, NULL, &history, &all, &e), &e);
	assert_in_range(all.n, 0, 1);
	if (all.n)
		*ret = all.v[0];
	free(all.v);
	return all.n && ret->obsolete && strcmp(ret->id, id) == 0;
}

static void a_build_is_obsolete_without_a_name_and_a_history(void **state)
{
	char first[DIGEST_TEXT_LEN + 1], second[DIGEST_TEXT_LEN + 1], nameless[DIGEST_TEXT_LEN + 1];
	auto_place p;
	struct image_store *store;
	struct image_removed removed;
	struct unused_image listed;
	struct err e = ERR_INIT;
	int64_t replaced_ns;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	build(store, "nameless", NULL, nameless);
	build(store, "first", NAME, first);
	assert_false(is_obsolete(store, first, NULL, &listed));
	replaced_ns = clock_wall_ns();
	build(store, "second", NAME, second);
	assert_int_equal(n_unused(store, NULL), 0); /* the history is unknown */
	assert_false(is_obsolete(store, first, first, &listed));
	assert_true(is_obsolete(store, first, NULL, &listed));
	assert_true(listed.used_ns >= replaced_ns);

	assert_ok(image_tag(store, first, "mine:1", &e), &e);
	assert_int_equal(image_collect(store, &listed, &removed, &e), -EBUSY);
	assert_ok(image_tag(store, second, "mine:1", &e), &e);
	assert_true(is_obsolete(store, first, NULL, &listed));
	assert_ok(image_collect(store, &listed, &removed, &e), &e);
	assert_string_equal(removed.id, first);
	table_done(&image_removed_table, &removed);

	build(store, "first", NAME, first);
	build(store, "first", NULL, first); /* its user now relies on the ID */
	build(store, "second", NAME, second);
	assert_false(is_obsolete(store, first, NULL, &listed));
	image_store_close(store);
}

static void a_released_name_protects_nothing_until_it_is_assigned_again(void **state)
{
	char id[DIGEST_TEXT_LEN + 1];
	auto_place p;
	struct image_store *store;
	struct image_removed removed;
	struct unused_image listed;
	struct err e = ERR_INIT;
	int64_t since_ns;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	build(store, "first", "docker.io/library/mine:1", id);
	since_ns = clock_wall_ns();
	build(store, "first", NAME, id);
	assert_ok(image_build_release(store, id, since_ns, &e), &e);
	assert_false(is_obsolete(store, id, NULL, &listed)); /* it has a user's name too */
	assert_ok(image_remove(store, "mine:1", NULL, &removed, &e), &e);
	table_done(&image_removed_table, &removed);
	assert_false(is_obsolete(store, id, id, &listed));
	assert_true(is_obsolete(store, id, NULL, &listed));

	assert_ok(image_tag(store, id, NAME, &e), &e);
	assert_int_equal(image_collect(store, &listed, &removed, &e), -EBUSY);
	assert_ok(image_build_release(store, id, since_ns, &e), &e);
	assert_true(is_obsolete(store, id, NULL, &listed));
	assert_ok(image_collect(store, &listed, &removed, &e), &e);
	table_done(&image_removed_table, &removed);
	image_store_close(store);
}

static void an_older_database_has_users_images_and_gets_blob_sizes(void **state)
{
	static const char *const downgrades[] = {
		"", "ALTER TABLE names DROP COLUMN tagged_ns; PRAGMA user_version = 1;"};

	skip_unless_privileged();
	for (size_t i = 0; i < ARRAY_LEN(downgrades); i++) {
		auto_place p;
		auto_sample *s = sample_simple("1234", "");
		auto_sample *fetched = sample_empty();
		struct image_store *store;
		struct image_usage usage;
		struct err e = ERR_INIT;

		place_init(&p);
		store = store_ok(&p);
		load_sample(store, s, "[\"b:1\"]");
		pull(store, fetched, NAME, true);
		assert_ok(db_exec(store->db,
				  "DROP TRIGGER image_added_again; DROP TRIGGER image_named;"
				  "DROP TRIGGER build_added_again; DROP TRIGGER build_replaced;"
				  "DROP TABLE task_images; DROP TABLE builds;"
				  "DROP TABLE layer_blobs; DROP TABLE released_names;",
				  &e),
			  &e);
		assert_ok(db_exec(store->db, downgrades[i], &e), &e);
		image_store_close(store);
		assert_int_equal(file_write_atomic(p.fd, "layers/1/blob", "blob!", 5, 0600), 0);
		store = store_ok(&p);
		assert_int_equal(n_unused(store, NULL), 0);
		assert_ok(image_usage(store, &usage, &e), &e);
		assert_int_equal(usage.n_images, 2);
		assert_int_equal(usage.layers_size, 4 + 5);
		image_store_close(store);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(whatever_a_user_does_claims_the_image),
		TEST(a_hold_or_a_container_protects_the_image),
		TEST(a_build_is_obsolete_without_a_name_and_a_history),
		TEST(a_released_name_protects_nothing_until_it_is_assigned_again),
		TEST(an_older_database_has_users_images_and_gets_blob_sizes),
	};

	return RUN_TESTS(tests);
}
