/*
 * Tests for runtime/image/store/make.h.
 *
 * Images are created from tars, alone or on top of a container's image. A failure must leave
 * nothing behind.
 */
#include "unit/runtime/image/images.h"

#include <sys/mount.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "runtime/image/store/make.h"
#include "runtime/image/snapshot/snapshot.h"

#define C1 "1111111111111111111111111111111111111111111111111111111111111111"

static int make_of(struct image_store *store, const struct buf *tar, const struct strs *below,
		   const char *name, char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	auto_close int fd = tar ? bytes_fd(buf_text(tar), tar->len) : -1;
	struct image_config config = {.created_ns = NS_PER_SEC, .comment = xstrdup("made")};
	const struct image_make make = {
		.layer = fd, .below = below, .config = &config, .name = name};
	int rc;

	assert_int_equal(image_config_platform(&config, "linux/arm64", e), 0);
	rc = image_make(store, &make, ret, e);
	table_done(&image_config_table, &config);
	return rc;
}

static void a_tar_in_any_compression_is_the_same_layer(void **state)
{
	static const int filters[] = {ARCHIVE_FILTER_NONE, ARCHIVE_FILTER_GZIP,
				      ARCHIVE_FILTER_BZIP2, ARCHIVE_FILTER_XZ, ARCHIVE_FILTER_ZSTD};
	char id[DIGEST_TEXT_LEN + 1], first[DIGEST_TEXT_LEN + 1];
	auto_place p;
	struct image_store *store;
	struct image image;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	for (size_t i = 0; i < ARRAY_LEN(filters); i++) {
		auto_tar t;

		tar_init_filter(&t, filters[i]);
		tar_text(&t, "etc/x", "text");
		tar_end(&t);
		assert_ok(make_of(store, &t.bytes, NULL, "a:1", id, &e), &e);
		if (i == 0)
			memcpy(first, id, sizeof first);
		assert_string_equal(id, first);
	}
	assert_layers(&p, 1);
	assert_ok(image_get(store, "a:1", &image, &e), &e);
	assert_string_equal(image.id, id);
	assert_string_equal(image.config.architecture, "arm64");
	assert_string_equal(image.config.comment, "made");
	assert_int_equal(image.config.rootfs.diff_ids.n, 1);
	assert_int_equal(image.size, 4);
	table_done(&image_table, &image);
	image_store_close(store);
}

static void a_layer_goes_on_top_of_a_containers_image(void **state)
{
	char id[DIGEST_TEXT_LEN + 1];
	auto_place p;
	auto_sample *s = sample_simple("base", "");
	struct image_remove_options force = {.force = true};
	struct image_store *store;
	struct image_removed removed;
	struct snapshot_layers below;
	struct snapshot snapshot;
	struct image image;
	struct err e = ERR_INIT;
	auto_tar t;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, s, "[\"a:1\"]");
	assert_ok(snapshot_prepare(store, C1, s->id, &snapshot, &e), &e);
	table_done(&snapshot_table, &snapshot);
	/* The container keeps the layers of the removed image. */
	assert_ok(image_remove(store, "a:1", &force, &removed, &e), &e);
	table_done(&image_removed_table, &removed);
	/* The pins keep them after the container is removed too. */
	assert_ok(snapshot_layers_keep(store, C1, &below, &e), &e);
	assert_ok(snapshot_remove(store, C1, &e), &e);
	tar_init(&t);
	tar_text(&t, "new", "new!!");
	tar_end(&t);
	assert_ok(make_of(store, &t.bytes, &below.diff_ids, NULL, id, &e), &e);
	assert_ok(image_get(store, id, &image, &e), &e);
	assert_int_equal(image.config.rootfs.diff_ids.n, 2);
	assert_string_equal(image.config.rootfs.diff_ids.v[0], s->diff_ids[0]);
	assert_int_equal(image.size, 9);
	assert_int_equal(image.repo_tags.n, 0);
	table_done(&image_table, &image);
	assert_ok(make_of(store, NULL, &below.diff_ids, "same:1", id, &e), &e); /* no new layer */
	assert_layers(&p, 2);
	snapshot_layers_done(&below);
	assert_layers(&p, 2);
	assert_int_equal(snapshot_layers_keep(store, C1, &below, &e), -ENOENT);
	image_store_close(store);
}

static void refused(struct image_store *store, const struct buf *tar, const char *name, int code,
		    const char *why)
{
	char id[DIGEST_TEXT_LEN + 1];
	struct err e = ERR_INIT;
	int rc = make_of(store, tar, NULL, name, id, &e);

	if (rc != code || !strstr(e.msg, why))
		fail_msg("%d: %s", rc, e.msg);
}

static void bad_archives_leave_nothing(void **state)
{
	auto_place p;
	struct image_store *store;
	auto_buf text = BUF_INIT(100000);
	auto_tar dangling, cut, good;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	for (int i = 0; i < 1000; i++)
		buf_adds(&text, "this is no tar ");
	tar_init(&dangling);
	tar_hardlink(&dangling, "x", "../../out");
	tar_end(&dangling);
	tar_init_filter(&cut, ARCHIVE_FILTER_XZ);
	tar_text(&cut, "x", "text");
	tar_end(&cut);
	buf_cut(&cut.bytes, cut.bytes.len / 2);
	tar_init(&good);
	tar_text(&good, "x", "text");
	tar_end(&good);
	refused(store, &text, NULL, -EBADMSG, "not a tar");
	refused(store, &dangling.bytes, NULL, -EINVAL, "hard link");
	refused(store, &cut.bytes, NULL, -EBADMSG, "compressed data is corrupt");
	refused(store, &good.bytes, "Bad Name", -EINVAL, "");
	refused(store, &good.bytes, "a@sha256:" C1, -EINVAL, "digest");
	assert_layers(&p, 0);
	image_store_close(store);
}

static void a_full_disk_leaves_nothing(void **state)
{
	auto_place p;
	struct image_store *store;
	char id[DIGEST_TEXT_LEN + 1], *big = xmalloc(6 << 20);
	struct err e = ERR_INIT;
	auto_tar t;

	skip_unless_privileged();
	place_init(&p);
	if (mount("tmpfs", p.dir, "tmpfs", 0, "size=8m") < 0)
		skip_because(NEEDS_PRIVILEGES);
	fd_close_at(&p.fd);
	p.fd = open(p.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	store = store_ok(&p);
	memset(big, 'x', 6 << 20);
	tar_init(&t);
	tar_bytes(&t, "big", big, 6 << 20);
	tar_end(&t);
	assert_int_equal(make_of(store, &t.bytes, NULL, "a:1", id, &e), -ENOSPC);
	assert_non_null(strstr(e.msg, "no space left for the image in"));
	assert_layers(&p, 0);
	image_store_close(store);
	fd_close_at(&p.fd);
	assert_int_equal(umount(p.dir), 0);
	p.fd = open(p.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	free(big);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_tar_in_any_compression_is_the_same_layer),
		TEST(a_layer_goes_on_top_of_a_containers_image),
		TEST(bad_archives_leave_nothing),
		TEST(a_full_disk_leaves_nothing),
	};

	return RUN_TESTS(tests);
}
