/*
 * Tests for runtime/image/export/save.h.
 *
 * A saved archive must load as the same images, both as a docker-archive and as an OCI layout. The
 * tests also remove and corrupt images during a save.
 */
#include "unit/runtime/image/images.h"

#include "base/limits/daemon.h"
#include "runtime/image/export/save.h"

static struct image_saving *open_ok(struct image_store *store, const char *a, const char *b)
{
	struct strs names = {0};
	struct err e = ERR_INIT;
	struct image_saving *s = NULL;

	strs_add(&names, a);
	if (b)
		strs_add(&names, b);
	assert_ok(image_saving_open(store, &names, NULL, &s, &e), &e);
	strs_done(&names);
	return s;
}

static void save(struct image_store *store, const char *a, const char *b, struct buf *ret)
{
	struct image_saving *s = open_ok(store, a, b);
	struct err e = ERR_INIT;
	const struct buf *piece;
	int rc;

	while ((rc = image_saving_next(s, &piece, &e)) == 1) {
		assert_true(piece->len <= LIMIT_HTTP_STREAM);
		buf_join(ret, piece);
	}
	assert_ok(rc, &e);
	image_saving_close(s);
}

/* Copies the archive without `file`. Adds all names outside blobs/ to `ret_names`. */
static void without(const struct buf *all, const char *file, struct tar *ret, struct buf *ret_names)
{
	struct archive *a = archive_read_new();
	struct archive_entry *entry;

	archive_read_support_format_tar(a);
	assert_int_equal(archive_read_open_memory(a, all->p, all->len), ARCHIVE_OK);
	while (archive_read_next_header(a, &entry) == ARCHIVE_OK) {
		const char *name = archive_entry_pathname(entry);
		size_t n = (size_t)archive_entry_size(entry);
		auto_free char *text = malloc(n + 1);

		if (strncmp(name, "blobs/", 6) != 0)
			buf_addf(ret_names, "%s ", name);
		assert_int_equal(archive_read_data(a, text, n), n);
		if (archive_entry_filetype(entry) == AE_IFREG && strcmp(name, file) != 0)
			tar_bytes(ret, name, text, n);
	}
	archive_read_free(a);
	tar_end(ret);
}

/* Loads the archive into an empty store, and compares the names and the number of layers. */
static void assert_loads(const void *p, size_t n, const char *names, int n_layers)
{
	auto_place place;
	struct image_store *store;
	struct image_loaded loaded;
	struct err e = ERR_INIT;
	auto_buf all = BUF_INIT(1000);

	place_init(&place);
	store = store_ok(&place);
	assert_ok(load_bytes(store, p, n, &loaded, &e), &e);
	STRS_EACH (name, &loaded.names)
		buf_addf(&all, "%s ", name);
	STRS_EACH (id, &loaded.ids)
		buf_addf(&all, "%s ", id);
	assert_string_equal(buf_text(&all), names);
	table_done(&image_loaded_table, &loaded);
	assert_layers(&place, n_layers);
	image_store_close(store);
}

static void saved_images_load_again_in_both_forms(void **state)
{
	auto_place p;
	auto_sample *a = sample_new(), *b = sample_new();
	auto_buf all = BUF_INIT(1u << 30), again = BUF_INIT(1u << 30), names = BUF_INIT(1000);
	char *big = malloc(3 << 20);
	struct image_store *store;
	auto_tar docker, oci;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	memset(big, 'z', 3 << 20);
	tar_bytes(sample_layer(a), "base", big, 3 << 20);
	tar_text(sample_layer(a), "a", "a");
	sample_end(a, "");
	tar_bytes(sample_layer(b), "base", big, 3 << 20);
	sample_end(b, ",\"author\":\"me\"");
	load_sample(store, a, "[\"a:1\",\"a:2\",\"other:1\"]");
	load_sample(store, b, "[\"reg.example.com:5000/x/b:7\"]");
	save(store, "a", "reg.example.com:5000/x/b:7", &all);
	save(store, "a", "reg.example.com:5000/x/b:7", &again);
	assert_int_equal(all.len, again.len);
	assert_memory_equal(all.p, again.p, all.len);
	image_store_close(store);

	tar_init(&docker);
	without(&all, "index.json", &docker, &names);
	assert_string_equal(buf_text(&names), "index.json manifest.json oci-layout repositories ");
	tar_init(&oci);
	without(&all, "manifest.json", &oci, &names);
	assert_loads(all.p, all.len, "a:1 a:2 reg.example.com:5000/x/b:7 ", 2);
	assert_loads(docker.bytes.p, docker.bytes.len, "a:1 a:2 reg.example.com:5000/x/b:7 ", 2);
	assert_loads(oci.bytes.p, oci.bytes.len, "a:1 a:2 reg.example.com:5000/x/b:7 ", 2);
	free(big);
}

static void an_id_is_saved_without_a_name(void **state)
{
	auto_place p;
	auto_sample *s = sample_simple("x", "");
	auto_buf all = BUF_INIT(1u << 30), id = BUF_INIT(100);
	struct image_store *store;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, s, "[\"a:1\"]");
	buf_addf(&id, "%.12s", hex_of(s->id));
	save(store, buf_text(&id), s->id, &all);
	buf_reset(&id);
	buf_addf(&id, "%s ", s->id);
	assert_loads(all.p, all.len, buf_text(&id), 1);
	image_store_close(store);
}

/* A manifest that lists the saved blobs is reused, so its digest is preserved. */
static void a_manifest_that_fits_stays(void **state)
{
	auto_place p;
	auto_sample *s = sample_simple("x", "");
	auto_buf all = BUF_INIT(1u << 30), item = BUF_INIT(1000);
	struct image_store *store;
	struct image_loaded loaded;
	struct image image;
	struct err e = ERR_INIT;
	auto_tar t;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	tar_init(&t);
	oci_parts(s, &t, &item);
	buf_adds(&item, "}");
	oci_index(&t, buf_text(&item));
	assert_ok(load_tar(store, &t, &loaded, &e), &e);
	table_done(&image_loaded_table, &loaded);
	assert_ok(image_get(store, s->id, &image, &e), &e);
	save(store, s->id, NULL, &all);
	assert_non_null(memmem(all.p, all.len, image.manifest_digest, DIGEST_TEXT_LEN));
	table_done(&image_table, &image);
	image_store_close(store);
}

/* Compresses the tar in place. */
static void gzip(struct tar *t)
{
	struct archive_entry *entry = tar_entry("x", AE_IFREG, 0644);
	struct tar z = {.a = archive_write_new()};

	buf_init(&z.bytes, 1u << 30);
	archive_write_set_format_raw(z.a);
	archive_write_add_filter_gzip(z.a);
	assert_int_equal(archive_write_open(z.a, &z, NULL, tar_take, NULL), ARCHIVE_OK);
	assert_int_equal(archive_write_header(z.a, entry), ARCHIVE_OK);
	assert_int_equal(archive_write_data(z.a, t->bytes.p, t->bytes.len), t->bytes.len);
	archive_entry_free(entry);
	tar_end(&z);
	buf_done(&t->bytes);
	t->bytes = z.bytes;
}

/* Recompressing would change the bytes. The blob and the manifest must keep their digests. */
static void a_compressed_layer_is_saved_as_it_came(void **state)
{
	auto_place p;
	auto_sample *s = sample_simple("some text", "");
	auto_buf all = BUF_INIT(1u << 30), item = BUF_INIT(1000);
	char digest[DIGEST_TEXT_LEN + 1];
	struct image_store *store;
	struct image_loaded loaded;
	struct image image;
	struct err e = ERR_INIT;
	auto_tar t;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	gzip(&s->layers[0]);
	tar_init(&t);
	oci_parts(s, &t, &item);
	buf_adds(&item, "}");
	oci_index(&t, buf_text(&item));
	assert_ok(load_tar(store, &t, &loaded, &e), &e);
	table_done(&image_loaded_table, &loaded);
	assert_ok(image_get(store, s->id, &image, &e), &e);
	save(store, s->id, NULL, &all);
	digest_of(s->layers[0].bytes.p, s->layers[0].bytes.len, digest);
	assert_non_null(memmem(all.p, all.len, digest, DIGEST_TEXT_LEN));
	assert_non_null(memmem(all.p, all.len, image.manifest_digest, DIGEST_TEXT_LEN));
	assert_non_null(memmem(all.p, all.len, s->layers[0].bytes.p, s->layers[0].bytes.len));
	table_done(&image_table, &image);
	image_store_close(store);
	buf_reset(&item);
	buf_addf(&item, "%s ", s->id);
	assert_loads(all.p, all.len, buf_text(&item), 1);
}

static void refused(struct image_store *store, const char *name, const char *platform, int code,
		    const char *why)
{
	struct strs names = {0};
	struct err e = ERR_INIT;
	struct image_saving *s;

	strs_add(&names, name);
	assert_int_equal(image_saving_open(store, &names, platform, &s, &e), code);
	if (!strstr(e.msg, why))
		fail_msg("%s", e.msg);
	strs_done(&names);
}

static void what_is_not_there_is_refused(void **state)
{
	auto_place p;
	auto_sample *s = sample_simple("x", "");
	struct image_store *store;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, s, "[\"a:1\"]");
	refused(store, "b", NULL, -ENOENT, "No such image: b:latest");
	refused(store, "a:2", NULL, -ENOENT, "No such image: a:2");
	refused(store, "a:1", "linux/arm64", -ENOENT, "its platform (linux/amd64) does not match");
	refused(store, "a:1", "nonsense", -EINVAL, "expected os/arch");
	image_store_close(store);
}

static void an_image_that_is_removed_meanwhile_is_saved_whole(void **state)
{
	auto_place p;
	auto_sample *s = sample_simple("x", "");
	struct image_store *store;
	struct image_saving *saving;
	struct image_removed removed;
	const struct buf *piece;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, s, "[\"a:1\"]");
	saving = open_ok(store, "a:1", NULL);
	assert_ok(image_remove(store, "a:1", NULL, &removed, &e), &e);
	table_done(&image_removed_table, &removed);
	assert_int_equal(image_saving_next(saving, &piece, &e), 1);
	assert_loads(piece->p, piece->len, "a:1 ", 1);
	assert_int_equal(image_saving_next(saving, &piece, &e), 0);
	image_saving_close(saving);
	assert_layers(&p, 0);
	image_store_close(store);
}

static void changed_files_are_never_saved_as_the_image(void **state)
{
	auto_place p;
	auto_sample *s = sample_simple("xyz", "");
	struct image_store *store;
	struct image_saving *saving;
	const struct buf *piece;
	struct err e = ERR_INIT;
	int fd;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, s, "[\"a:1\"]");
	saving = open_ok(store, "a:1", NULL);
	fd = openat(p.fd, "layers/1/diff/file", O_WRONLY | O_CLOEXEC);
	assert_int_equal(write(fd, "X", 1), 1);
	close(fd);
	assert_int_equal(image_saving_next(saving, &piece, &e), -EUCLEAN);
	image_saving_close(saving);
	image_store_close(store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(saved_images_load_again_in_both_forms),
		TEST(an_id_is_saved_without_a_name),
		TEST(a_manifest_that_fits_stays),
		TEST(a_compressed_layer_is_saved_as_it_came),
		TEST(what_is_not_there_is_refused),
		TEST(an_image_that_is_removed_meanwhile_is_saved_whole),
		TEST(changed_files_are_never_saved_as_the_image),
	};

	return RUN_TESTS(tests);
}
