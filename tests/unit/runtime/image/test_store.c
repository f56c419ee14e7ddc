/*
 * Tests for runtime/image/store/store.h.
 *
 * They cover loading, lookup, tagging, removal, layer sharing and garbage collection. A failure
 * must leave nothing behind.
 */
#include "unit/runtime/image/images.h"

#include <pthread.h>
#include <sched.h>
#include <sqlite3.h>
#include <sys/mount.h>
#include <sys/time.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "runtime/image/layer/layer.h"
#include "runtime/image/snapshot/snapshot.h"
#include "runtime/image/store/store_impl.h"

/* Writes the original tar of the image's layer `at` to `fd`. The bottom layer is 0. */
static int image_layer_write(struct image_store *store, const char *id, size_t at, int fd,
			     struct err *e)
{
	CLEANUP(strs_done) struct strs lowers = {0};
	auto_free char *path = NULL;
	auto_close int dir = -1;
	struct image image;
	int64_t top = 0;
	int rc;

	assert_ok(image_get(store, id, &image, e), e);
	assert_ok(store_image_layer(store, id, &top, e), e);
	assert_ok(store_lowers(store, top, &lowers, e), e);
	assert_int_equal(lowers.n, image.config.rootfs.diff_ids.n);
	path = xasprintf("%s/..", lowers.v[lowers.n - 1 - at]);
	dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	rc = layer_write(dir, image.config.rootfs.diff_ids.v[at], fd, e);
	table_done(&image_table, &image);
	return rc;
}

#define C1 "1111111111111111111111111111111111111111111111111111111111111111"

static void loads_shows_and_finds_an_image(void **state)
{
	auto_place p;
	auto_tar t;
	auto_sample *s = sample_new();
	struct err e = ERR_INIT;
	struct image_store *store;
	struct image_loaded loaded;
	struct image image;
	char part[16];

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	tar_text(sample_layer(s), "a", "one");
	tar_text(sample_layer(s), "b", "twotwo");
	sample_end(s, ",\"created\":\"2024-02-03T04:05:06Z\",\"config\":{\"Env\":[\"A=b\"],"
		      "\"Cmd\":[\"sh\",\"-c\",\"x\"],\"Labels\":{\"k\":\"v\"},"
		      "\"ExposedPorts\":{\"80/tcp\":{}},\"Healthcheck\":{\"Test\":[\"NONE\"]},"
		      "\"StopSignal\":\"SIGUSR1\",\"WorkingDir\":\"/w\",\"User\":\"7\"}");
	tar_init(&t);
	docker_archive(s, "[\"hello:1\",\"reg.example.com:5000/x/hello:2\"]", &t);
	assert_ok(load_tar(store, &t, &loaded, &e), &e);
	assert_int_equal(loaded.names.n, 2);
	assert_string_equal(loaded.names.v[0], "hello:1");
	assert_int_equal(loaded.ids.n, 0);
	table_done(&image_loaded_table, &loaded);
	assert_layers(&p, 2);

	snprintf(part, sizeof part, "%.8s", hex_of(s->id));
	const char *const ways[] = {"hello:1", "docker.io/library/hello:1",
				    s->id,     hex_of(s->id),
				    part,      "reg.example.com:5000/x/hello:2"};
	for (size_t i = 0; i < ARRAY_LEN(ways); i++) {
		assert_ok(image_get(store, ways[i], &image, &e), &e);
		assert_string_equal(image.id, s->id);
		table_done(&image_table, &image);
	}
	assert_ok(image_get(store, "hello:1", &image, &e), &e);
	assert_int_equal(image.repo_tags.n, 2);
	assert_string_equal(image.repo_tags.v[0], "hello:1");
	assert_int_equal(image.size, 9);
	assert_string_equal(image.config_text, buf_text(&s->config));
	assert_string_equal(image.config.config.env.v[0], "A=b");
	assert_string_equal(image.config.config.cmd.v[2], "x");
	assert_string_equal(image.config.config.exposed_ports.v[0], "80/tcp");
	assert_string_equal(image.config.config.healthcheck->test.v[0], "NONE");
	assert_string_equal(image.config.config.stop_signal, "SIGUSR1");
	assert_true(image.created_ns == 1706933106LL * NS_PER_SEC);
	assert_true(image.tagged_ns > image.created_ns);
	table_done(&image_table, &image);

	assert_int_equal(image_get(store, "hello", &image, &e), -ENOENT);
	assert_string_equal(e.msg, "No such image: hello:latest");
	assert_int_equal(image_get(store, C1, &image, &e), -ENOENT);
	assert_int_equal(image_get(store, "Bad Name", &image, &e), -EINVAL);
	image_store_close(store);

	store = store_ok(&p); /* the image is persistent */
	assert_ok(image_get(store, "hello:1", &image, &e), &e);
	table_done(&image_table, &image);
	image_store_close(store);
}

static void note_progress(void *arg, const char *diff_id, uint64_t done, uint64_t total)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	struct strs *told = arg;

	(void)pthread_mutex_lock(&lock);
	if (done == total)
		strs_add(told, diff_id);
	(void)pthread_mutex_unlock(&lock);
}

static void each_layer_tells_when_it_is_there(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	auto_tar t;
	CLEANUP(strs_done) struct strs told = {0};
	struct image_load_options options = {.progress = note_progress, .progress_arg = &told};
	struct err e = ERR_INIT;
	struct image_store *store;
	struct image_loaded loaded;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	tar_text(sample_layer(s), "a", "one");
	tar_text(sample_layer(s), "b", "two");
	sample_end(s, "");
	tar_init(&t);
	docker_archive(s, "null", &t);
	auto_close int fd = bytes_fd(buf_text(&t.bytes), t.bytes.len);
	assert_ok(image_load(store, fd, &options, &loaded, &e), &e);
	assert_string_equal(loaded.ids.v[0], s->id);
	table_done(&image_loaded_table, &loaded);
	assert_int_equal(told.n, 2);
	assert_true(strs_has(&told, s->diff_ids[0]) && strs_has(&told, s->diff_ids[1]));
	image_store_close(store);
}

static void layers_are_written_out_as_they_came(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	struct err e = ERR_INIT;
	struct image_store *store;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	tar_text(sample_layer(s), "a", "one");
	tar_text(sample_layer(s), "b", "twotwo");
	sample_end(s, "");
	load_sample(store, s, "null");
	for (size_t i = 0; i < 2; i++) {
		auto_close int out = memfd_create("out", MFD_CLOEXEC);
		auto_buf again = BUF_INIT(1u << 20);

		assert_ok(image_layer_write(store, s->id, i, out, &e), &e);
		assert_int_equal(lseek(out, 0, SEEK_SET), 0);
		assert_int_equal(file_read_fd(out, &again), 0);
		assert_int_equal(again.len, s->layers[i].bytes.len);
		assert_memory_equal(again.p, s->layers[i].bytes.p, again.len);
	}
	image_store_close(store);
}

static void layers_are_shared_and_go_with_their_last_image(void **state)
{
	auto_place p;
	auto_sample *a = sample_new(), *b = sample_new();
	struct err e = ERR_INIT;
	struct image_store *store;
	struct image_removed removed;
	struct image_usage usage;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	tar_text(sample_layer(a), "base", "base");
	tar_text(sample_layer(a), "a", "a");
	sample_end(a, "");
	tar_text(sample_layer(b), "base", "base");
	tar_text(sample_layer(b), "b", "b");
	sample_end(b, "");
	load_sample(store, a, "[\"a:1\"]");
	load_sample(store, b, "[\"b:1\"]");
	assert_layers(&p, 3);
	assert_ok(image_usage(store, &usage, &e), &e);
	assert_int_equal(usage.layers_size, 6);
	assert_int_equal(usage.n_images, 2);
	assert_ok(image_remove(store, "a:1", NULL, &removed, &e), &e);
	assert_int_equal(removed.untagged.n, 1);
	assert_string_equal(removed.untagged.v[0], "a:1");
	assert_int_equal(removed.deleted.n, 2); /* the image and its own layer */
	assert_string_equal(removed.deleted.v[0], a->id);
	table_done(&image_removed_table, &removed);
	assert_layers(&p, 2);
	assert_ok(image_remove(store, b->id, NULL, &removed, &e), &e);
	assert_int_equal(removed.deleted.n, 3);
	assert_string_equal(removed.deleted.v[2], a->diff_ids[0]); /* the bottom layer's chain ID */
	table_done(&image_removed_table, &removed);
	assert_layers(&p, 0);
	assert_int_equal(image_remove(store, b->id, NULL, &removed, &e), -ENOENT);
	image_store_close(store);
}

/*
 * Removes `ref`, and compares the untagged names ("a b ") and the number of deleted IDs. If the
 * removal fails, checks that the message contains `why` and returns -errno.
 */
static int remove_is(struct image_store *store, const char *ref, bool force, const char *running,
		     const char *untagged, size_t n_deleted, const char *why)
{
	struct image_remove_options options = {.force = force};
	struct image_removed removed;
	struct err e = ERR_INIT;
	auto_buf all = BUF_INIT(1000);
	int rc;

	if (running)
		strs_add(&options.running, running);
	rc = image_remove(store, ref, &options, &removed, &e);
	strs_done(&options.running);
	if (rc < 0) {
		assert_non_null(why);
		if (!strstr(e.msg, why))
			fail_msg("%s: %s", ref, e.msg);
		return rc;
	}
	STRS_EACH (name, &removed.untagged)
		buf_addf(&all, "%s ", name);
	assert_string_equal(buf_text(&all), untagged);
	assert_int_equal(removed.deleted.n, n_deleted);
	table_done(&image_removed_table, &removed);
	return 0;
}

static void removing_follows_the_engines_rules(void **state)
{
	auto_place p;
	auto_sample *s = sample_simple("x", "");
	struct err e = ERR_INIT;
	struct image_store *store;
	struct snapshot snapshot;
	struct image image;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	/* Removing by name only untags, as long as other names remain. */
	load_sample(store, s, "[\"a:1\",\"a:2\",\"b:1\"]");
	assert_int_equal(remove_is(store, "a:1", false, NULL, "a:1 ", 0, NULL), 0);
	/* Removing by ID needs force if the image has names in several repositories. */
	assert_int_equal(remove_is(store, s->id, false, NULL, "", 0, "must be forced"), -EBUSY);
	assert_int_equal(remove_is(store, s->id, true, NULL, "a:2 b:1 ", 2, NULL), 0);
	/* The same goes for two tags in one repository. */
	load_sample(store, s, "[\"a:1\",\"a:2\"]");
	assert_int_equal(remove_is(store, s->id, false, NULL, "", 0, "must be forced"), -EBUSY);
	assert_int_equal(remove_is(store, "a:1", false, NULL, "a:1 ", 0, NULL), 0);
	assert_int_equal(remove_is(store, hex_of(s->id), false, NULL, "a:2 ", 2, NULL), 0);
	assert_layers(&p, 0);

	/* A stopped container requires force, and a running one always conflicts. */
	load_sample(store, s, "[\"a:1\"]");
	assert_ok(snapshot_prepare(store, C1, s->id, &snapshot, &e), &e);
	table_done(&snapshot_table, &snapshot);
	assert_int_equal(remove_is(store, "a:1", false, NULL, "", 0, "must force"), -EBUSY);
	assert_int_equal(remove_is(store, s->id, false, NULL, "", 0, "stopped container"), -EBUSY);
	assert_int_equal(remove_is(store, s->id, false, C1, "", 0, "running container 1111"),
			 -EBUSY);
	assert_int_equal(remove_is(store, s->id, true, C1, "", 0, "cannot be forced"), -EBUSY);
	assert_ok(image_get(store, "a:1", &image, &e), &e); /* a failed removal untags nothing */
	table_done(&image_table, &image);
	/* Forcing by name only untags the image of a running container. */
	assert_int_equal(remove_is(store, "a:1", true, C1, "a:1 ", 0, NULL), 0);
	assert_ok(image_tag(store, s->id, "a:1", &e), &e);
	/* A tag can be removed without force if another name remains. */
	assert_ok(image_tag(store, "a:1", "b:1", &e), &e);
	assert_int_equal(remove_is(store, "b:1", false, C1, "b:1 ", 0, NULL), 0);
	/* Force deletes the image of a stopped container, but keeps its layers. */
	assert_int_equal(remove_is(store, "a:1", true, NULL, "a:1 ", 1, NULL), 0);
	assert_layers(&p, 1);
	assert_ok(snapshot_get(store, C1, &snapshot, &e), &e);
	table_done(&snapshot_table, &snapshot);
	assert_ok(snapshot_remove(store, C1, &e), &e);
	assert_layers(&p, 0);
	image_store_close(store);
}

static void tags_move_and_leave_dangling_images(void **state)
{
	auto_place p;
	auto_sample *a = sample_simple("a", ""), *b = sample_simple("b", "");
	struct err e = ERR_INIT;
	struct image_store *store;
	struct image image;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, a, "[\"x:1\"]");
	load_sample(store, b, "[\"x:1\"]");
	assert_ok(image_get(store, "x:1", &image, &e), &e);
	assert_string_equal(image.id, b->id);
	table_done(&image_table, &image);
	assert_ok(image_get(store, a->id, &image, &e), &e);
	assert_int_equal(image.repo_tags.n, 0);
	table_done(&image_table, &image);
	assert_ok(image_tag(store, a->id, "y", &e), &e);
	assert_ok(image_get(store, "y:latest", &image, &e), &e);
	assert_string_equal(image.id, a->id);
	table_done(&image_table, &image);
	assert_int_equal(image_tag(store, "none", "y", &e), -ENOENT);
	assert_int_equal(image_tag(store, "y", "Y", &e), -EINVAL);
	assert_int_equal(image_tag(store, "y",
				   "y@sha256:0123456789abcdef0123456789abcdef0123456789abcdef01234"
				   "56789abcdef",
				   &e),
			 -EINVAL);
	image_store_close(store);
}

static int64_t named_ns(struct image_store *store, const char *name)
{
	struct err e = ERR_INIT;
	struct image image;
	int64_t ns;

	assert_ok(image_get(store, name, &image, &e), &e);
	ns = image.named_ns;
	table_done(&image_table, &image);
	return ns;
}

static void each_tag_keeps_its_time_and_older_databases_are_migrated(void **state)
{
	auto_place p;
	auto_sample *a = sample_simple("a", "");
	auto_free char *path = NULL;
	struct err e = ERR_INIT;
	struct image_store *store;
	sqlite3 *db;
	int64_t loaded_ns;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, a, "[\"x:1\"]");
	loaded_ns = named_ns(store, "x:1");
	assert_true(loaded_ns > 0);
	image_store_close(store);

	path = xasprintf("%s/images.db", p.dir);
	assert_int_equal(sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, NULL), SQLITE_OK);
	assert_int_equal(sqlite3_exec(db,
				      "DROP TRIGGER build_replaced; DROP TABLE builds; DROP "
				      "TRIGGER build_added_again; ALTER TABLE names DROP COLUMN "
				      "tagged_ns; PRAGMA user_version = 1",
				      NULL, NULL, NULL),
			 SQLITE_OK);
	sqlite3_close(db);

	store = store_ok(&p);
	assert_ok(image_tag(store, "x:1", "backup", &e), &e);
	assert_int_equal(named_ns(store, "x:1"), loaded_ns);
	assert_true(named_ns(store, "backup") > loaded_ns);
	image_store_close(store);
}

static void list_is(struct image_store *store, const struct image_filters *f, const char *want)
{
	struct image_list list;
	struct err e = ERR_INIT;
	auto_buf all = BUF_INIT(1000);

	assert_ok(image_list(store, f, &list, &e), &e);
	LIST_EACH (image, &list.images) {
		if (image->repo_tags.n == 0)
			buf_adds(&all, "<none>");
		STRS_EACH (tag, &image->repo_tags)
			buf_addf(&all, "%s,", tag);
		buf_adds(&all, " ");
	}
	assert_string_equal(buf_text(&all), want);
	table_done(&image_list_table, &list);
}

static void lists_are_filtered(void **state)
{
	auto_place p;
	auto_sample *a = sample_simple("a", ",\"created\":\"2020-01-01T00:00:00Z\",\"config\":"
					    "{\"Labels\":{\"k\":\"1\"}}"),
		    *b = sample_simple("b", ",\"created\":\"2021-01-01T00:00:00Z\",\"config\":"
					    "{\"Labels\":{\"k\":\"2\"}}"),
		    *c = sample_simple("c", ",\"created\":\"2022-01-01T00:00:00Z\"");
	struct image_store *store;
	bool yes = true, no = false;
	char *value;
	struct err e = ERR_INIT;
	struct image_list list;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	load_sample(store, a, "[\"a:1\",\"q/a:2\"]");
	load_sample(store, b, "[\"b:1\"]");
	load_sample(store, c, "null");
	list_is(store, NULL, "<none> b:1, a:1,q/a:2, ");
	list_is(store, &(struct image_filters){.dangling = &yes}, "<none> ");
	list_is(store, &(struct image_filters){.dangling = &no}, "b:1, a:1,q/a:2, ");
	struct image_filters f = {0};
#define ONE(member, text, want)                                    \
	do {                                                       \
		value = (char[]){text};                            \
		f = (struct image_filters){.member = {&value, 1}}; \
		list_is(store, &f, want);                          \
	} while (0)
	ONE(label, "k", "b:1, a:1,q/a:2, ");
	ONE(label, "k=2", "b:1, ");
	ONE(label, "k=3", "");
	ONE(label, "z", "");
	ONE(reference, "a", "a:1, ");
	ONE(reference, "*/*", "q/a:2, ");
	ONE(reference, "*:1", "b:1, a:1, ");
	ONE(before, "b:1", "a:1,q/a:2, ");
	ONE(since, "a:1", "<none> b:1, ");
	value = (char[]){"nothing"};
	f = (struct image_filters){.since = {&value, 1}};
	assert_int_equal(image_list(store, &f, &list, &e), -ENOENT);
	value = (char[]){"[a"};
	f = (struct image_filters){.reference = {&value, 1}};
	assert_int_equal(image_list(store, &f, &list, &e), -EINVAL);
	image_store_close(store);
}

static void another_process_is_kept_out(void **state)
{
	auto_place p;
	struct err e = ERR_INIT;
	struct image_store *store, *other = NULL;

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	assert_int_equal(image_store_open(p.dir, &other, &e), -EBUSY);
	assert_null(other);
	image_store_close(store);
	assert_int_equal(image_store_open("relative/path", &other, &e), -EINVAL);
}

/* Truncated and corrupted archives leave nothing behind. */
static void cut_and_damaged_archives_leave_nothing(void **state)
{
	static const int filters[] = {ARCHIVE_FILTER_NONE, ARCHIVE_FILTER_GZIP};
	auto_sample *s = sample_new();
	char big[50000];

	skip_unless_privileged();
	for (size_t i = 0; i < sizeof big; i++)
		big[i] = (char)(i * i >> 7);
	tar_bytes(sample_layer(s), "a", big, sizeof big);
	tar_bytes(sample_layer(s), "b", big, 30000);
	sample_end(s, "");
	for (size_t i = 0; i < ARRAY_LEN(filters); i++) {
		auto_place p;
		auto_tar t;
		struct image_store *store;
		size_t whole;

		place_init(&p);
		store = store_ok(&p);
		tar_init_filter(&t, filters[i]);
		docker_archive(s, "[\"a:1\"]", &t);
		/* The last two blocks are only the end-of-archive marker. */
		whole = filters[i] == ARCHIVE_FILTER_NONE ? t.bytes.len - 1024 : t.bytes.len;
		for (size_t at = 0; at < whole; at += 4096) {
			struct image_loaded loaded;
			struct err e = ERR_INIT;
			int rc = load_bytes(store, t.bytes.p, at, &loaded, &e);

			if (rc != -EBADMSG && rc != -EINVAL)
				fail_msg("cut at %zu of %zu: %d %s", at, t.bytes.len, rc, e.msg);
			assert_true(strlen(e.msg) > 10);
			assert_layers(&p, 0);
		}
		for (size_t at = 700; at < whole; at += 4096) {
			struct image_loaded loaded;
			struct err e = ERR_INIT;

			t.bytes.p[at] ^= 1;
			if (load_tar(store, &t, &loaded, &e) == 0) {
				/* Only a change in padding may go undetected. */
				struct image_removed removed;

				assert_int_equal(filters[i], ARCHIVE_FILTER_NONE);
				table_done(&image_loaded_table, &loaded);
				assert_ok(image_remove(store, "a:1", NULL, &removed, &e), &e);
				table_done(&image_removed_table, &removed);
			}
			t.bytes.p[at] ^= 1;
			assert_layers(&p, 0);
		}
		image_store_close(store);
	}
}

static void a_full_disk_is_said_and_leaves_nothing(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	auto_tar t;
	struct err e = ERR_INIT;
	struct image_store *store;
	struct image_loaded loaded;
	char *big = malloc(1 << 20), name[8], size[32];
	pid_t pid;
	int status;

	skip_unless_privileged();
	memset(big, 'x', 1 << 20);
	for (int i = 0; i < 6; i++) {
		snprintf(name, sizeof name, "f%d", i);
		tar_bytes(sample_layer(s), name, big, 1 << 20);
	}
	sample_end(s, "");
	tar_init(&t);
	docker_archive(s, "[\"a:1\"]", &t);
	place_init(&p);
	pid = fork(); /* the child gets its own mount namespace */
	if (pid == 0) {
		if (unshare(CLONE_NEWNS) < 0)
			_exit(77);
		assert_int_equal(mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
		for (int mib = 2; mib <= 16; mib += mib == 6 ? 10 : 1) {
			bool fits = mib == 16;

			snprintf(size, sizeof size, "size=%dm", mib);
			assert_int_equal(mount("tmpfs", p.dir, "tmpfs", 0, size), 0);
			close(p.fd);
			p.fd = open(p.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
			store = store_ok(&p);
			if (fits) {
				assert_ok(load_tar(store, &t, &loaded, &e), &e);
				table_done(&image_loaded_table, &loaded);
				assert_layers(&p, 6);
			} else {
				int rc = load_tar(store, &t, &loaded, &e);

				if (rc != -ENOSPC)
					fail_msg("%d MiB: %d %s", mib, rc, e.msg);
				assert_non_null(strstr(e.msg, "no space left"));
				assert_layers(&p, 0);
			}
			image_store_close(store);
			close(p.fd);
			assert_int_equal(umount(p.dir), 0);
			p.fd = open(p.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		}
		_exit(0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	free(big);
	if (WIFEXITED(status) && WEXITSTATUS(status) == 77)
		skip_because(NEEDS_PRIVILEGES);
	assert_int_equal(status, 0);
}

/* If the daemon is killed at any point of a load, the store opens and a sweep cleans it up. */
static void kill_during_a_load_leaves_only_what_is_swept(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	auto_tar t;
	char *big = malloc(2 << 20);

	skip_unless_privileged();
	place_init(&p);
	memset(big, 'y', 2 << 20);
	tar_bytes(sample_layer(s), "a", big, 2 << 20);
	for (int i = 0; i < 200; i++) {
		char name[16];

		snprintf(name, sizeof name, "d%d/f", i);
		tar_text(&s->layers[0], name, name);
	}
	tar_bytes(sample_layer(s), "b", big, 1 << 20);
	sample_end(s, "");
	tar_init(&t);
	docker_archive(s, "[\"a:1\"]", &t);
	for (int round = 0; round < 30; round++) {
		struct err e = ERR_INIT;
		struct image_store *store;
		struct image image;
		/* An unhandled SIGALRM kills the child, a little later in each round. */
		struct itimerval moment = {.it_value.tv_usec = 1 + round * 700};
		int status;
		pid_t pid = fork();

		if (pid == 0) {
			struct image_loaded loaded;

			assert_int_equal(setitimer(ITIMER_REAL, &moment, NULL), 0);
			if (image_store_open(p.dir, &store, &e) == 0)
				(void)load_tar(store, &t, &loaded, &e);
			_exit(0);
		}
		assert_int_equal(waitpid(pid, &status, 0), pid);
		store = store_ok(&p);
		assert_ok(image_store_sweep(store, &e), &e);
		if (image_get(store, "a:1", &image, &e) == 0) {
			struct image_removed removed;

			table_done(&image_table, &image);
			assert_layers(&p, 2);
			assert_ok(image_remove(store, "a:1", NULL, &removed, &e), &e);
			table_done(&image_removed_table, &removed);
		}
		assert_layers(&p, 0);
		image_store_close(store);
	}
	free(big);
}

struct racer {
	pthread_t thread;
	struct image_store *store;
	const struct tar *t;
	int rc;
	struct err e;
};

static void *race(void *arg)
{
	struct racer *r = arg;
	struct image_loaded loaded;

	r->rc = load_tar(r->store, r->t, &loaded, &r->e);
	if (r->rc == 0)
		table_done(&image_loaded_table, &loaded);
	return NULL;
}

static void concurrent_loads_unpack_a_layer_once(void **state)
{
	auto_place p;
	auto_sample *s = sample_new();
	auto_tar t, bad;
	struct image_store *store;
	struct racer racers[6] = {0};
	char *big = malloc(4 << 20);

	skip_unless_privileged();
	place_init(&p);
	store = store_ok(&p);
	memset(big, 'z', 4 << 20);
	tar_bytes(sample_layer(s), "a", big, 4 << 20);
	tar_bytes(sample_layer(s), "b", big, 1 << 20);
	sample_end(s, "");
	tar_init(&t);
	docker_archive(s, "[\"a:1\"]", &t);
	/* The same bottom layer, and a second layer that does not match its diff ID. */
	s->layers[1].bytes.p[600] ^= 1;
	tar_init(&bad);
	docker_archive(s, "[\"bad:1\"]", &bad);
	for (size_t i = 0; i < ARRAY_LEN(racers); i++) {
		racers[i].store = store;
		racers[i].t = i % 2 ? &bad : &t;
		assert_int_equal(pthread_create(&racers[i].thread, NULL, race, &racers[i]), 0);
	}
	for (size_t i = 0; i < ARRAY_LEN(racers); i++) {
		pthread_join(racers[i].thread, NULL);
		/*
		 * A bad load succeeds if the good layer already existed, as its copy is never read.
		 */
		if (i % 2 && racers[i].rc < 0)
			assert_int_equal(racers[i].rc, -EBADMSG);
		else
			assert_ok(racers[i].rc, &racers[i].e);
	}
	assert_layers(&p, 2);
	for (size_t i = 0; i < 2; i++) {
		auto_close int out = open("/dev/null", O_WRONLY | O_CLOEXEC);
		struct err e = ERR_INIT;

		assert_ok(image_layer_write(store, s->id, i, out, &e), &e);
	}
	image_store_close(store);
	free(big);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(loads_shows_and_finds_an_image),
		TEST(each_layer_tells_when_it_is_there),
		TEST(layers_are_written_out_as_they_came),
		TEST(layers_are_shared_and_go_with_their_last_image),
		TEST(removing_follows_the_engines_rules),
		TEST(tags_move_and_leave_dangling_images),
		TEST(each_tag_keeps_its_time_and_older_databases_are_migrated),
		TEST(lists_are_filtered),
		TEST(another_process_is_kept_out),
		TEST(cut_and_damaged_archives_leave_nothing),
		TEST(a_full_disk_is_said_and_leaves_nothing),
		TEST(kill_during_a_load_leaves_only_what_is_swept),
		TEST(concurrent_loads_unpack_a_layer_once),
	};

	return RUN_TESTS(tests);
}
