/*
 * Tests for the layers that workspaces produce, and for runtime/image/layer/adopt.h below them.
 */
#include "unit/builder/cache/rig.h"

#include <fts.h>
#include <sys/xattr.h>

#include "base/limits/engine.h"
#include "runtime/image/layer/layer.h"
#include "runtime/image/store/cached.h"

static int by_name(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

/* Describes all that a container could see of the files, except the root and the contents. */
static void tree_describe(char *dir, struct buf *ret)
{
	FTS *fts = fts_open((char *[]){dir, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, by_name);

	for (FTSENT *f; (f = fts_read(fts));) {
		const struct stat *st = f->fts_statp;
		char names[1024];
		ssize_t n = llistxattr(f->fts_path, names, sizeof names);
		unsigned sum = 0;

		if (f->fts_info == FTS_DP)
			continue;
		for (ssize_t i = 0; i < n; i++) /* their order is arbitrary */
			sum += (unsigned char)names[i];
		buf_addf(ret, "\n%s xattrs=%u", f->fts_path + strlen(dir), sum);
		if (f->fts_level == 0 || (S_ISCHR(st->st_mode) && st->st_rdev == 0))
			continue;
		buf_addf(ret, " %o %u:%u %ld.%ld rdev=%lu links=%lu size=%ld", st->st_mode,
			 st->st_uid, st->st_gid, st->st_mtim.tv_sec, st->st_mtim.tv_nsec,
			 st->st_rdev, st->st_nlink, S_ISDIR(st->st_mode) ? 0 : st->st_size);
	}
	fts_close(fts);
}

/* Asserts that the top layer's tar has its diff ID, and that unpacking it gives the same files. */
static void assert_round_trip(const struct build_state *draft)
{
	const struct build_state image = exported(draft), *state = &image;
	auto_free char *diff = cached_layer_path(rig.store, state->layer);
	auto_free char *dir = xasprintf("%s/..", diff);
	auto_free char *copy_diff = xasprintf("%s/copy/diff", rig.place.dir);
	auto_close int layer = open(dir, O_RDONLY | O_CLOEXEC), tar = bytes_fd("", 0), root = -1,
		       copy = -1;
	auto_buf adopted = BUF_INIT(1u << 20), unpacked = BUF_INIT(1u << 20);
	struct strs ids = {0}, layers = {0}, lowers;
	struct ingest_blob blob = {.fd = tar};
	struct layer_unpacked result;

	ok(cache_handle_diff_ids(rig.handle, state, &ids, &e));
	ok(cache_handle_mount(rig.handle, state, &root, &layers, &e));
	lowers = (struct strs){layers.v + 1, layers.n - 1};
	blob.digest = ids.v[ids.n - 1];
	ok(layer_write(layer, blob.digest, tar, &e));
	blob.size = (uint64_t)lseek(tar, 0, SEEK_CUR);
	assert_int_equal(mkdirat(rig.place.fd, "copy", 0700), 0);
	copy = openat(rig.place.fd, "copy", O_RDONLY | O_CLOEXEC);
	ok(layer_unpack(&(struct layer_job){&blob, blob.digest, copy, 0, NULL, NULL}, &result, &e));
	ok(layer_prune_whiteouts(copy, &lowers, &e));
	tree_describe(diff, &adopted);
	tree_describe(copy_diff, &unpacked);
	assert_string_equal(buf_text(&adopted), buf_text(&unpacked));
	ok(dir_remove(rig.place.fd, "copy", &e));
	strs_done(&ids);
	strs_done(&layers);
}

static void adopted_files_equal_the_unpacked_tar(void **state)
{
	struct build_state base = step(&empty, "mkdir -p etc/sub old moved/in; ln -s x link; "
					       "for f in etc/a etc/b etc/sub/c old/d moved/in/e; "
					       "do echo 1 >$f; done");
	struct build_state top = step(
		&base, "echo 2 >>etc/a; rm -r etc/b etc/sub old; mkdir old new; : >old/f; "
		       "mv moved there; chown -h 7:8 link; mkfifo fifo; mknod null c 1 3; "
		       "seq 100000 >big; ln big new/same; ln fifo fifo2; chown 5000000 big; "
		       "chmod 4711 big; truncate -s 1M sparse; chmod 700 .; "
		       "touch -d 1960-01-01 new/$(printf %0200d 0) \"$(printf '\\377\\n x')\"");

	assert_round_trip(&base);
	assert_round_trip(&top);
	check(&top, "test \"$(cat etc/a there/in/e | xargs)\" = '1 2 1'; test big -ef new/same; "
		    "test \"$(ls etc) $(ls old) $(stat -c %a .)\" = 'a f 755'; test ! -e moved");
}

static void socket_create(int root, const char *name)
{
	(void)unlinkat(root, name, 0);
	assert_int_equal(mknodat(root, name, S_IFSOCK | 0600, 0), 0);
}

static void sockets_and_foreign_attributes_are_removed(void **state)
{
	struct build_state base = step(&empty, "touch hidden file; mkdir dir"), top;
	auto_workspace w = {0};
	int root, fd;
	char value[8];

	ok(workspace_open(rig.handle, &base, &w, &e));
	ok(workspace_mount(&w, &root, &e));
	close(root);
	ok(workspace_mount(&w, &root, &e)); /* a second mount must work too */
	socket_create(root, "hidden");
	socket_create(root, "dir/socket");
	fd = openat(root, "file", O_RDWR | O_CLOEXEC);
	assert_int_equal(fsetxattr(fd, "user.b", "2", 1, 0), 0);
	assert_int_equal(fsetxattr(fd, "user.a", "1", 1, 0), 0);
	assert_int_equal(fsetxattr(fd, "trusted.c", "3", 1, 0), 0);
	close(fd);
	close(root);
	ok(workspace_commit(&w, NULL, NULL, &top, &e));
	assert_round_trip(&top);
	check(&top, "test \"$(find . -mindepth 1 | sort | xargs)\" = './dir ./file'");
	ok(cache_handle_mount(rig.handle, &top, &root, NULL, &e));
	fd = openat(root, "file", O_RDONLY | O_CLOEXEC);
	assert_int_equal(fgetxattr(fd, "user.a", value, sizeof value), 1);
	assert_int_equal(fgetxattr(fd, "trusted.c", value, sizeof value), -1);
	close(fd);
	close(root);
}

static void equal_steps_share_one_layer(void **state)
{
	const int64_t epoch_s = 1000000000;
	struct build_state a, b;

	ok(step_try(&empty, "mkdir d; echo 1 >d/a; echo 2 >d/b; touch -d @5 old", &epoch_s, &a));
	ok(step_try(&empty, "touch -d @5 old; mkdir d; echo 2 >d/b; echo 1 >d/a", &epoch_s, &b));
	a = exported(&a);
	assert_int_equal(exported(&b).layer, a.layer);
	check(&a, "test \"$(stat -c %Y d d/a old | xargs)\" = '1000000000 1000000000 5'");
}

static void a_step_without_changes_adds_no_layer(void **state)
{
	struct build_state base = step(&empty, "touch a"), same = step(&base, "touch b; rm b");

	assert_string_equal(same.chain, base.chain);
	assert_true(same.created_ns > base.created_ns);
	assert_string_equal(step(&empty, ":").chain, "");
	check(&empty, "test -z \"$(ls -A)\"");
}

static void what_no_layer_can_hold_is_refused(void **state)
{
	auto_free char *deep = xasprintf("mkdir -p $(seq -s / %d | tr -d 0-9 | sed s,/,d/,g)d",
					 LIMIT_LAYER_DEPTH + 1);
	struct build_state top;

	assert_int_equal(step_try(&empty, "touch .wh.a", NULL, &top), -EINVAL);
	assert_non_null(strstr(e.msg, "/.wh.a"));
	assert_int_equal(step_try(&empty, deep, NULL, &top), -EINVAL);
	assert_int_equal(step_try(&empty, "truncate -s 2T big", NULL, &top), -EMSGSIZE);
	wait_until(n_entries(&rig.place, "trash") == 0);
	assert_layers(&rig.place, 0);
}

/* Commits directories, or hard-linked files, whose paths have more than `bytes` in total. */
static int commit_long_paths(size_t bytes, bool linked)
{
	enum { DEPTH = 15, NAME = 250 };
	auto_workspace w = {0};
	struct build_state top;
	char name[NAME + 1];
	int dir;

	ok(workspace_open(rig.handle, &empty, &w, &e));
	dir = open(w.upper, O_RDONLY | O_CLOEXEC);
	(void)snprintf(name, sizeof name, "%0*d", NAME, 0);
	for (int i = 0; i < DEPTH; i++) {
		auto_close int parent = dir;

		assert_int_equal(mkdirat(parent, name, 0755), 0);
		dir = openat(parent, name, O_RDONLY | O_CLOEXEC);
	}
	for (int i = 0; (size_t)i <= bytes / DEPTH / NAME; i++) {
		auto_free char *outside = xasprintf("%s/%d", w.dir, i);

		(void)snprintf(name, sizeof name, "%d", i);
		assert_int_equal(linked ? mknodat(dir, name, S_IFREG | 0600, 0)
					: mkdirat(dir, name, 0755),
				 0);
		assert_true(!linked || linkat(dir, name, AT_FDCWD, outside, 0) == 0);
	}
	close(dir);
	return workspace_commit(&w, NULL, NULL, &top, &e);
}

static void the_paths_that_are_kept_in_memory_are_limited(void **state)
{
	assert_int_equal(commit_long_paths(LIMIT_LAYER_HEADERS, false), -EMSGSIZE);
	assert_non_null(strstr(e.msg, "too many directories"));
	assert_int_equal(commit_long_paths(LIMIT_LINKED_TEXT, true), -EMSGSIZE);
	assert_non_null(strstr(e.msg, "too many hard-linked files"));
}

static void an_upper_directory_that_is_not_self_contained_is_refused(void **state)
{
	static const char *const names[] = {"trusted.overlay.redirect", "trusted.overlay.metacopy"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		auto_workspace w = {0};
		auto_free char *path = NULL;
		struct build_state top;

		ok(workspace_open(rig.handle, &empty, &w, &e));
		path = xasprintf("%s/file", w.upper);
		assert_int_equal(mknod(path, S_IFREG | 0600, 0), 0);
		assert_int_equal(setxattr(path, names[i], "", 0, 0), 0);
		assert_int_equal(workspace_commit(&w, NULL, NULL, &top, &e), -EINVAL);
	}
}

static void a_commit_can_be_cancelled(void **state)
{
	auto_workspace w = {0};
	struct build_state top;
	struct cancel cancel;
	int root;

	ok(workspace_open(rig.handle, &empty, &w, &e));
	ok(workspace_mount(&w, &root, &e));
	shell_in(root, "truncate -s 500G big");
	close(root);
	cancel_init(&cancel);
	cancel_signal(&cancel);
	assert_int_equal(workspace_commit(&w, NULL, &cancel, &top, &e), -ECANCELED);
	cancel_done(&cancel);
}

static void stacking_keeps_the_diff_id_up_to_the_layer_limit(void **state)
{
	struct build_state base = step(&empty, "mkdir d; touch d/a"), stacked, again;
	struct build_state top = step(&empty, "mkdir d; echo b >d/b");
	auto_close int tar = bytes_fd("", 0), layer = -1;
	struct strs ids = {0};

	ok(cache_handle_stack(rig.handle, &base, &top, &stacked, &e));
	ok(cache_handle_stack(rig.handle, &base, &top, &again, &e));
	assert_int_equal(again.layer, stacked.layer);
	check(&stacked, "test \"$(ls d | xargs)\" = 'a b'");
	ok(cache_handle_diff_ids(rig.handle, &stacked, &ids, &e));
	assert_string_equal(ids.v[1], top.exported);
	layer = openat(rig.place.fd, "layers/3", O_RDONLY | O_CLOEXEC);
	ok(layer_write(layer, top.exported, tar, &e));
	strs_done(&ids);
	ok(cache_handle_stack(rig.handle, &base, &empty, &again, &e));
	assert_string_equal(again.chain, base.chain);
	for (int n = 2; n < LIMIT_IMAGE_LAYERS; n++)
		ok(cache_handle_stack(rig.handle, &stacked, &top, &stacked, &e));
	check(&stacked, "test -e d/a");
	ok(step_try(&stacked, ":", NULL, &again));
	assert_int_equal(step_try(&stacked, "touch more", NULL, &again), -EMSGSIZE);
	assert_non_null(strstr(e.msg, "at most 125 layers"));
}

static void squashing_keeps_what_is_visible(void **state)
{
	struct build_state base = step(&empty, "mkdir a b c; touch a/1 b/1 c/1 gone"), squashed;
	struct build_state top = step(&base, "rm -r a b gone; mkdir b; touch temporary c/2");
	struct strs ids = {0};

	top = step(&top, "mkdir a; touch a/2 b/2; ln a/2 a/3; rm temporary; chmod 700 c");
	cache_handle_steps_done(rig.handle);
	ok(cache_handle_squash(rig.handle, &base, &top, &squashed, &e));
	ok(cache_handle_diff_ids(rig.handle, &squashed, &ids, &e));
	assert_int_equal(ids.n, 2);
	strs_done(&ids);
	check(&squashed, "test \"$(find * | sort | xargs)\" = 'a a/2 a/3 b b/2 c c/1 c/2'; "
			 "test a/2 -ef a/3; test $(stat -c %a c) = 700");
	ok(cache_handle_record(rig.handle, "key", &squashed, "", &e));
	build_begin(); /* the files are no longer linked into the unsquashed layers */
	wait_until(n_entries(&rig.place, "layers") == 3 && n_entries(&rig.place, "trash") == 0);
	assert_true(is_cached("key"));
	assert_round_trip(&squashed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(adopted_files_equal_the_unpacked_tar),
		RIG_TEST(sockets_and_foreign_attributes_are_removed),
		RIG_TEST(equal_steps_share_one_layer),
		RIG_TEST(a_step_without_changes_adds_no_layer),
		RIG_TEST(what_no_layer_can_hold_is_refused),
		RIG_TEST(the_paths_that_are_kept_in_memory_are_limited),
		RIG_TEST(an_upper_directory_that_is_not_self_contained_is_refused),
		RIG_TEST(a_commit_can_be_cancelled),
		RIG_TEST(stacking_keeps_the_diff_id_up_to_the_layer_limit),
		RIG_TEST(squashing_keeps_what_is_visible),
	};

	return is_privileged() ? RUN_TESTS(tests) : SKIP_TESTS(tests, NEEDS_PRIVILEGES);
}
