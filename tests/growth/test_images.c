/*
 * The work of the image store's operations among few and many images.
 */
#include "growth/work.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/file.h"
#include "runtime/image/store/store_impl.h"

#define FEW 15
#define MANY (FEW * WORK_GROWTH)
#define SKIPPED_PERCENT 50 /* of the work of listing an image, for one that a filter excludes */

#define CONFIG                                                                              \
	"{\"architecture\":\"amd64\",\"os\":\"linux\",\"config\":{\"Env\":[\"PATH=/bin\"]," \
	"\"Cmd\":[\"sh\"]},\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"sha256:%064d\"]}}"

struct stocked {
	char dir[32];
	struct image_store *store;
};

static struct stocked few, many;

/* Adds the images app:1 to app:N, each with a layer. Only their rows exist, which saves time. */
static void stocked_open(struct stocked *s, int n)
{
	auto_free char *sql = xasprintf(
		"CREATE TEMP TABLE stock AS WITH RECURSIVE up (i) AS"
		" (SELECT 1 UNION ALL SELECT i + 1 FROM up WHERE i < %d)"
		" SELECT i, printf('sha256:%%064d', i) AS id FROM up;"
		"INSERT INTO layers SELECT i, id, NULL, id, 1 FROM stock;"
		"INSERT INTO content SELECT id, CAST(printf('%s', i) AS BLOB) FROM stock;"
		"INSERT INTO images SELECT id, i, NULL, i, i, 1 FROM stock;"
		"INSERT INTO names SELECT 'docker.io/library/app:' || i, 0, id, i FROM stock;",
		n, CONFIG);
	struct err e = ERR_INIT;

	*s = (struct stocked){.dir = "/tmp/shoal-images-XXXXXX"};
	assert_non_null(mkdtemp(s->dir));
	assert_ok(image_store_open(s->dir, &s->store, &e), &e);
	assert_ok(db_exec(s->store->db, sql, &e), &e);
}

static int stores_open(void **state)
{
	stocked_open(&few, FEW);
	stocked_open(&many, MANY);
	return 0;
}

static int stores_close(void **state)
{
	image_store_close(few.store);
	image_store_close(many.store);
	return dir_remove(AT_FDCWD, few.dir, NULL) | dir_remove(AT_FDCWD, many.dir, NULL);
}

/* The first call prepares the statements, so only the second is counted. */
static struct work work_of(void (*operation)(struct image_store *store, const char *name),
			   const struct stocked *s)
{
	operation(s->store, "app:1");
	work_begin();
	operation(s->store, "app:2");
	return work_end();
}

static void inspect(struct image_store *store, const char *name)
{
	struct err e = ERR_INIT;
	struct image image;

	assert_ok(image_get(store, name, &image, &e), &e);
	table_done(&image_table, &image);
}

static void remove_name(struct image_store *store, const char *name)
{
	struct image_removed removed;
	struct err e = ERR_INIT;

	assert_ok(image_remove(store, name, NULL, &removed, &e), &e);
	table_done(&image_removed_table, &removed);
}

static void tag_and_untag(struct image_store *store, const char *name)
{
	struct err e = ERR_INIT;

	assert_ok(image_tag(store, name, "other:1", &e), &e);
	remove_name(store, "other:1");
}

static size_t list(struct image_store *store, const struct image_filters *filters)
{
	struct err e = ERR_INIT;
	struct image_list found;
	size_t n;

	assert_ok(image_list(store, filters, &found, &e), &e);
	n = found.images.n;
	table_done(&image_list_table, &found);
	return n;
}

static void list_all(struct image_store *store, const char *name)
{
	assert_in_range(list(store, NULL), FEW, MANY);
}

static void list_one(struct image_store *store, const char *name)
{
	struct image_filters filters = {0};

	strs_add(&filters.reference, name);
	assert_int_equal(list(store, &filters), 1);
	strs_done(&filters.reference);
}

static void test_inspecting_and_tagging_ignore_other_images(void **state)
{
	assert_work_constant(work_of(inspect, &few), work_of(inspect, &many));
	assert_work_constant(work_of(tag_and_untag, &few), work_of(tag_and_untag, &many));
}

static void test_lists_are_linear_and_read_only_the_names_of_excluded_images(void **state)
{
	struct work all = work_of(list_all, &many), one = work_of(list_one, &many);

	assert_work_linear(work_of(list_all, &few), all);
	assert_work_linear(work_of(list_one, &few), one);
	assert_true(one.instructions * 100 <= all.instructions * SKIPPED_PERCENT);
}

/* A removal collects garbage, which reads the row of every layer. This test runs last. */
static void test_removing_is_linear(void **state)
{
	assert_work_linear(work_of(remove_name, &few), work_of(remove_name, &many));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(test_inspecting_and_tagging_ignore_other_images),
		TEST(test_lists_are_linear_and_read_only_the_names_of_excluded_images),
		TEST(test_removing_is_linear),
	};

	work_run_counted(argv);
	return cmocka_run_group_tests(tests, stores_open, stores_close);
}
