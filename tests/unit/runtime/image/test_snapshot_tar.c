/*
 * Tests for runtime/image/snapshot/snapshot_tar.h.
 *
 * They export a container's merged files, and check that committing its writable layer gives an
 * image with the same files.
 */
#include "unit/runtime/image/images.h"

#include <limits.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include "base/clock.h"
#include "base/limits/engine.h"
#include "runtime/image/store/make.h"
#include "runtime/image/snapshot/snapshot.h"
#include "runtime/image/snapshot/snapshot_tar.h"

#define C1 "1111111111111111111111111111111111111111111111111111111111111111"
#define UPPER "containers/" C1 "/upper/"

static const char *const made[] = {"dev", "etc", "etc/hosts", NULL};

/* Creates an image with two layers and a container of it, whose upper directory is UPPER in `p`. */
static struct image_store *container_ok(const struct place *p, struct sample *s)
{
	struct image_store *store = store_ok(p);
	struct snapshot snapshot;
	struct err e = ERR_INIT;
	struct tar *t = sample_layer(s);

	tar_text(t, "dir/old", "old");
	tar_text(t, "dir/both", "below");
	tar_text(t, "gone/x", "x");
	tar_text(t, "etc/passwd", "root");
	t = sample_layer(s);
	tar_text(t, "dir/both", "above");
	tar_text(t, "dir/.wh.old", "");
	sample_end(s, "");
	load_sample(store, s, "[\"a:1\"]");
	assert_ok(snapshot_prepare(store, C1, s->id, &snapshot, &e), &e);
	table_done(&snapshot_table, &snapshot);
	return store;
}

static void write_at(const struct place *p, const char *path, const char *text)
{
	int fd = openat(p->fd, path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);

	assert_true(fd >= 0);
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	close(fd);
}

static int tar_all(struct image_store *store, const char *const *own, struct buf *ret,
		   struct err *e)
{
	struct snapshot_tar *t;
	const struct buf *piece;
	int rc = snapshot_tar_open(store, C1, own, NULL, &t, e);

	if (rc < 0)
		return rc;
	while ((rc = snapshot_tar_next(t, &piece, e)) == 1)
		buf_join(ret, piece);
	snapshot_tar_close(t);
	return rc;
}

/* Compares the members, in order, with a list of "name=content" and "name>target". */
static void names_are(const struct buf *tar, const char *want)
{
	struct archive *a = archive_read_new();
	auto_buf all = BUF_INIT(100000);
	struct archive_entry *entry;
	char text[64];

	archive_read_support_format_tar(a);
	assert_int_equal(archive_read_open_memory(a, tar->p, tar->len), ARCHIVE_OK);
	while (archive_read_next_header(a, &entry) == ARCHIVE_OK) {
		la_ssize_t n = archive_read_data(a, text, sizeof text);
		const char *link = archive_entry_hardlink(entry);

		if (archive_entry_filetype(entry) == AE_IFLNK)
			link = archive_entry_symlink(entry);
		buf_addf(&all, "%s%s%s%s%.*s ", archive_entry_pathname(entry), link ? ">" : "",
			 link ? link : "", n > 0 ? "=" : "", n > 0 ? (int)n : 0, text);
	}
	archive_read_free(a);
	assert_string_equal(buf_text(&all), want);
}

static void change_things(const struct place *p)
{
	assert_int_equal(mkdirat(p->fd, UPPER "dir", 0755), 0);
	write_at(p, UPPER "dir/new", "new");
	assert_int_equal(linkat(p->fd, UPPER "dir/new", p->fd, UPPER "hard", 0), 0);
	assert_int_equal(symlinkat("/etc/shadow", p->fd, UPPER "link"), 0);
	assert_int_equal(mknodat(p->fd, UPPER "gone", S_IFCHR, makedev(0, 0)), 0);
	assert_int_equal(mkdirat(p->fd, UPPER "dev", 0755), 0);
	assert_int_equal(mkdirat(p->fd, UPPER "etc", 0755), 0);
	write_at(p, UPPER "etc/hosts", "");
}

static void all_that_is_seen_is_exported(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	auto_buf all = BUF_INIT(1u << 20);
	struct image_store *store;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = container_ok(&p, s);
	change_things(&p);
	assert_ok(tar_all(store, NULL, &all, &e), &e);
	names_are(&all, "dev/ dir/ dir/both=above dir/new=new etc/ etc/hosts etc/passwd=root "
			"hard>dir/new link>/etc/shadow ");
	image_store_close(store);
}

static void its_own_files_are_a_layer(void **state)
{
	char id[DIGEST_TEXT_LEN + 1];
	auto_place p;
	auto_sample *s = sample_new();
	auto_buf all = BUF_INIT(1u << 20), again = BUF_INIT(1u << 20);
	struct image_config config = {.created_ns = 1};
	struct snapshot_layers below;
	struct image_make make = {.below = &below.diff_ids, .config = &config, .name = "new:1"};
	struct image_store *store;
	struct snapshot snapshot;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = container_ok(&p, s);
	assert_ok(tar_all(store, made, &all, &e), &e);
	names_are(&all, "");
	buf_reset(&all);
	change_things(&p);
	assert_int_equal(mkdirat(p.fd, UPPER "opaque", 0755), 0);
	auto_free char *opaque = xasprintf("%s/" UPPER "opaque", p.dir);
	assert_int_equal(setxattr(opaque, "trusted.overlay.opaque", "y", 1, 0), 0);
	assert_ok(tar_all(store, made, &all, &e), &e);
	/* Mount points are left out, except for etc/, which the image has too. */
	names_are(&all, "dir/ dir/new=new etc/ .wh.gone hard>dir/new link>/etc/shadow opaque/ "
			"opaque/.wh..wh..opq ");

	auto_close int fd = bytes_fd(all.p, all.len);
	make.layer = fd;
	assert_ok(snapshot_layers_keep(store, C1, &below, &e), &e);
	assert_ok(image_make(store, &make, id, &e), &e);
	snapshot_layers_done(&below);
	table_done(&image_config_table, &config);
	assert_ok(snapshot_remove(store, C1, &e), &e);
	assert_ok(snapshot_prepare(store, C1, id, &snapshot, &e), &e);
	table_done(&snapshot_table, &snapshot);
	buf_reset(&all);
	assert_ok(tar_all(store, NULL, &again, &e), &e);
	names_are(&again, "dir/ dir/both=above dir/new=new etc/ etc/passwd=root "
			  "hard>dir/new link>/etc/shadow opaque/ ");
	image_store_close(store);
}

static void attributes_owners_and_modes_are_kept(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	auto_buf all = BUF_INIT(1u << 20);
	struct image_store *store;
	struct archive *a;
	struct archive_entry *entry;
	struct err e = ERR_INIT;
	const char *name;
	const void *value;
	size_t n;

	skip_unless_privileged();
	place_init(&p);
	store = container_ok(&p, s);
	write_at(&p, UPPER "attr", "x");
	auto_free char *path = xasprintf("%s/" UPPER "attr", p.dir);
	assert_int_equal(chown(path, 7, 8), 0);
	assert_int_equal(chmod(path, 04751), 0);
	if (setxattr(path, "user.a", "b\0c", 3, 0) < 0)
		skip_because("needs extended attributes in the temporary directory");
	assert_int_equal(setxattr(path, "trusted.secret", "x", 1, 0), 0);
	assert_ok(tar_all(store, made, &all, &e), &e);
	a = archive_read_new();
	archive_read_support_format_tar(a);
	assert_int_equal(archive_read_open_memory(a, all.p, all.len), ARCHIVE_OK);
	assert_int_equal(archive_read_next_header(a, &entry), ARCHIVE_OK);
	assert_int_equal(archive_entry_uid(entry), 7);
	assert_int_equal(archive_entry_gid(entry), 8);
	assert_int_equal(archive_entry_perm(entry), 04751);
	assert_int_equal(archive_entry_xattr_reset(entry), 1);
	assert_int_equal(archive_entry_xattr_next(entry, &name, &value, &n), ARCHIVE_OK);
	assert_string_equal(name, "user.a");
	assert_int_equal(n, 3);
	assert_memory_equal(value, "b\0c", 3);
	archive_read_free(a);
	image_store_close(store);
}

/* Files shrink, vanish and change type during the export, and the tar must stay valid. */
static void a_running_container_does_not_break_it(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	auto_buf all = BUF_INIT(16u << 20);
	char *big = malloc(3 << 20), want[PATH_MAX];
	struct image_store *store;
	struct snapshot_tar *t;
	const struct buf *piece;
	struct err e = ERR_INIT;
	int rc;

	skip_unless_privileged();
	place_init(&p);
	store = container_ok(&p, s);
	memset(big, 'x', 3 << 20);
	big[(3 << 20) - 1] = '\0';
	write_at(&p, UPPER "a", big);
	write_at(&p, UPPER "b", "soon gone");
	write_at(&p, UPPER "c", "becomes a link");
	write_at(&p, UPPER "z", "last");
	assert_ok(snapshot_tar_open(store, C1, made, NULL, &t, &e), &e);
	assert_int_equal(snapshot_tar_next(t, &piece, &e), 1);
	buf_join(&all, piece);
	write_at(&p, UPPER "a", "short now");
	assert_int_equal(unlinkat(p.fd, UPPER "b", 0), 0);
	assert_int_equal(unlinkat(p.fd, UPPER "c", 0), 0);
	assert_int_equal(symlinkat("/etc/shadow", p.fd, UPPER "c"), 0);
	while ((rc = snapshot_tar_next(t, &piece, &e)) == 1)
		buf_join(&all, piece);
	assert_ok(rc, &e);
	snapshot_tar_close(t);
	snprintf(want, sizeof want, "a=%.64s c>/etc/shadow z=last ", big);
	names_are(&all, want);
	image_store_close(store);
	free(big);
}

static void a_removed_container_ends_it(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	struct image_remove_options force = {.force = true};
	struct image_store *store;
	struct image_removed removed;
	struct snapshot_tar *t;
	const struct buf *piece;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = container_ok(&p, s);
	assert_ok(snapshot_tar_open(store, C1, NULL, NULL, &t, &e), &e);
	assert_ok(image_remove(store, "a:1", &force, &removed, &e), &e);
	table_done(&image_removed_table, &removed);
	assert_ok(snapshot_remove(store, C1, &e), &e);
	assert_int_equal(snapshot_tar_next(t, &piece, &e), -ENOENT);
	snapshot_tar_close(t);
	assert_layers(&p, 0);
	assert_int_equal(snapshot_tar_open(store, C1, NULL, NULL, &t, &e), -ENOENT);
	image_store_close(store);
}

static void what_no_layer_may_have_is_refused(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	auto_buf all = BUF_INIT(1u << 20), path = BUF_INIT(100000);
	struct image_store *store;
	struct err e = ERR_INIT;

	skip_unless_privileged();
	place_init(&p);
	store = container_ok(&p, s);
	write_at(&p, UPPER ".wh.dir", "x");
	assert_int_equal(tar_all(store, made, &all, &e), -EINVAL);
	assert_non_null(strstr(e.msg, "/.wh.dir cannot be stored in an image"));
	assert_ok(tar_all(store, NULL, &all, &e), &e);
	buf_adds(&path, UPPER);
	for (int i = 0; i < LIMIT_CHANGES_DEPTH + 2; i++) {
		buf_adds(&path, "d/");
		assert_int_equal(mkdirat(p.fd, path.p, 0755), 0);
	}
	assert_int_equal(tar_all(store, NULL, &all, &e), -ENAMETOOLONG);
	image_store_close(store);
}

/* Each file has a second link that could come last in the tar, so its path must be remembered. */
static void too_many_hard_links_are_refused(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	struct image_store *store;
	struct snapshot_tar *t;
	const struct buf *piece;
	struct err e = ERR_INIT;
	int dir, rc;

	skip_unless_privileged();
	place_init(&p);
	store = container_ok(&p, s);
	dir = openat(p.fd, UPPER, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	for (int i = 0; i < 15; i++) {
		auto_free char *folder = xasprintf("%0250d", i);
		auto_close int up = dir;

		assert_int_equal(mkdirat(up, folder, 0755), 0);
		dir = openat(up, folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	}
	for (unsigned i = 0; i < LIMIT_LINKED_TEXT / 3750; i++) {
		auto_free char *name = xasprintf("%u", i), *other = xasprintf("others-%u", i);

		assert_int_equal(mknodat(dir, name, S_IFREG | 0644, 0), 0);
		assert_int_equal(linkat(dir, name, p.fd, other, 0), 0);
	}
	close(dir);
	assert_ok(snapshot_tar_open(store, C1, made, NULL, &t, &e), &e);
	while ((rc = snapshot_tar_next(t, &piece, &e)) == 1)
		continue;
	assert_int_equal(rc, -EMSGSIZE);
	snapshot_tar_close(t);
	assert_non_null(strstr(e.msg, "too many hard-linked files"));
	image_store_close(store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(all_that_is_seen_is_exported),
		TEST(its_own_files_are_a_layer),
		TEST(attributes_owners_and_modes_are_kept),
		TEST(a_running_container_does_not_break_it),
		TEST(a_removed_container_ends_it),
		TEST(what_no_layer_may_have_is_refused),
		TEST(too_many_hard_links_are_refused),
	};

	return RUN_TESTS(tests);
}
