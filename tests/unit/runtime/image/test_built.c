/*
 * Tests for runtime/image/store/store_built.h: what a name keeps of a build, and for how long.
 */
#include "unit/runtime/image/images.h"

#include "runtime/image/export/outgoing.h"

#define NAME "docker.io/library/app:1"

/* Two images of one layer each, for this host and for another platform, and their store. */
struct built {
	struct place place;
	struct image_store *store;
	struct built_images images;
	char id[DIGEST_TEXT_LEN + 1];
};

static void built_add(struct built *b, size_t first, bool indexed)
{
	char name[] = NAME, *names[] = {name};
	const struct built_images images = {{b->images.list.v + first, b->images.list.n - first}};
	struct err e = ERR_INIT;

	LIST_EACH (image, &images.list)
		image->style.indexed = indexed;
	assert_ok(image_add_built(b->store, &images, &(struct strs){names, 1}, b->id, &e), &e);
}

static void untag(struct built *b, const char *name)
{
	struct image_removed removed;
	struct err e = ERR_INIT;

	assert_ok(image_remove(b->store, name, NULL, &removed, &e), &e);
	table_done(&image_removed_table, &removed);
}

static void built_load(struct built *b, const char *name, const char *platform)
{
	auto_sample *s = sample_simple(name, "");
	auto_free char *tags = xasprintf("[\"%s\"]", name);
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);
	struct image_config config = {.author = xstrdup("built"), .rootfs.type = xstrdup("layers")};

	load_sample(b->store, s, tags);
	strs_add(&config.rootfs.diff_ids, s->diff_ids[0]);
	assert_int_equal(image_config_platform(&config, platform, NULL), 0);
	assert_int_equal(json_write(&image_config_table, &config, &text), 0);
	LIST_ADD(&b->images.list)->config = buf_take(&text);
	table_done(&image_config_table, &config);
}

/* Leaves the layers to be kept by NAME alone. */
static void built_init(struct built *b)
{
	place_init(&b->place);
	b->store = store_ok(&b->place);
	built_load(b, "foreign:1", "linux/mips");
	built_load(b, "native:1", NULL);
	built_add(b, 0, true);
	untag(b, "foreign:1");
	untag(b, "native:1");
}

static void built_done(struct built *b)
{
	table_done(&built_images_table, &b->images);
	image_store_close(b->store);
	place_done(&b->place);
}

/* Returns the number of images that a push of `name` would send. */
static size_t n_pushed(struct built *b, const char *name)
{
	struct err e = ERR_INIT;
	const struct outgoing_item *item;
	struct outgoing *o;
	size_t n;

	assert_ok(outgoing_open(b->store, name, &o, &e), &e);
	item = outgoing_items(o, &n);
	assert_int_equal(n, 1);
	assert_string_equal(item->images.v[item->visible].id, b->id);
	n = item->images.n;
	outgoing_close(o);
	return n;
}

static void a_name_keeps_all_platforms_until_it_is_removed(void **state)
{
	struct built b = {0};

	skip_unless_privileged();
	built_init(&b);
	built_add(&b, 0, true);
	image_store_close(b.store);
	b.store = store_ok(&b.place);
	assert_layers(&b.place, 2);
	assert_int_equal(n_pushed(&b, NAME), 2);
	untag(&b, NAME);
	assert_layers(&b.place, 0);
	built_done(&b);
}

static void a_tag_takes_over_what_its_source_keeps(void **state)
{
	struct built b = {0};
	struct err e = ERR_INIT;

	skip_unless_privileged();
	built_init(&b);
	assert_ok(image_tag(b.store, "app:1", "app:1", &e), &e);
	assert_ok(image_tag(b.store, "app:1", "copy", &e), &e);
	assert_ok(image_tag(b.store, "app:1", "copy", &e), &e);
	assert_int_equal(n_pushed(&b, "app:1"), 2);
	assert_int_equal(n_pushed(&b, "copy:latest"), 2);
	assert_ok(image_tag(b.store, b.id, "copy", &e), &e);
	assert_int_equal(n_pushed(&b, "copy:latest"), 1);
	built_done(&b);
}

static void a_build_of_the_same_image_alone_drops_the_other_platforms(void **state)
{
	struct built b = {0};

	skip_unless_privileged();
	built_init(&b);
	built_add(&b, 1, false);
	assert_int_equal(n_pushed(&b, NAME), 1);
	assert_layers(&b.place, 1);
	built_done(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_name_keeps_all_platforms_until_it_is_removed),
		TEST(a_tag_takes_over_what_its_source_keeps),
		TEST(a_build_of_the_same_image_alone_drops_the_other_platforms),
	};

	return RUN_TESTS(tests);
}
