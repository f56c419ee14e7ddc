/*
 * Tests for drafts: the times that steps see, and those of exported and imported layers.
 */
#include "unit/builder/cache/rig.h"

#include <sys/xattr.h>

#include "base/limits/image.h"
#include "builder/cache/cache_impl.h"

#define FILES                                                                                 \
	"mkdir -p d/e; seq 9999 >d/e/new; echo 1 >old; ln d/e/new same; ln -s old link; "     \
	"mkfifo -m 640 fifo; truncate -s 1G holes; chown -h 7:8 link same; chmod 4711 same; " \
	"touch -d @5 old; touch -hd @20.25 same link fifo holes d/e d"
#define TIMES "test \"$(stat -c %.2Y d/e/new link fifo holes d/e d | uniq)\" = "
#define REST                                                                                   \
	"; test $(stat -c %.2Y old) = 5.00; test same -ef d/e/new; seq 9999 | cmp - same; "    \
	"test \"$(stat -c '%a %u:%g' same link fifo | xargs)\" = '4711 7:8 777 7:8 640 0:0'; " \
	"test $(stat -c %s holes) = 1073741824 -a $(stat -c %b holes) = 0"
#define HAS_EXACT_TIMES TIMES "20.25" REST
#define HAS_TAR_TIMES TIMES "20.00" REST

static void check_as_step(const struct build_state *state, const char *script)
{
	ok(cache_handle_exact_times(rig.handle, state, NULL, &e));
	check(state, script);
}

static ino_t inode_of(const struct build_state *state, const char *name)
{
	auto_free char *dir = cached_layer_path(rig.store, state->layer);
	auto_free char *path = xasprintf("%s/%s", dir, name);
	struct stat st;

	assert_int_equal(lstat(path, &st), 0);
	return st.st_ino;
}

static void an_export_moves_the_files_and_cuts_their_times(void **state)
{
	struct build_state draft = recorded("a", &empty, FILES), image;
	ino_t inode = inode_of(&draft, "same");

	check_as_step(&draft, HAS_EXACT_TIMES);
	image = exported(&draft);
	check(&image, HAS_TAR_TIMES "; test \"$(stat -c %h old same | xargs)\" = '1 2'");
	assert_int_equal(inode_of(&image, "same"), inode);
	assert_string_equal(listed(NULL), "a");
}

static void later_steps_get_the_exact_times_back_also_after_a_restart(void **state)
{
	struct build_state base = step(&empty, "mkdir d; touch d/hidden"), draft, image;

	draft = recorded("a", &base, "rm -r d; " FILES);
	image = exported(&draft);
	for (int i = 0; i < 2; i++) {
		rig_restart();
		assert_int_equal(cache_handle_lookup(rig.handle, "a", &draft, &e), 1);
		check_as_step(&draft, HAS_EXACT_TIMES "; test ! -e d/hidden");
		assert_int_equal(cache_handle_chain(rig.handle, image.chain, &image, &e), 1);
		check(&image, HAS_TAR_TIMES "; test $(stat -c %h old) = 1");
		assert_string_equal(listed("mutable"), "exact exact");
	}
	build_end();
	pruned((struct build_prune){0});
	assert_string_equal(listed(NULL), "");
	assert_layers(&rig.place, 0);
}

static void a_copy_keeps_extended_attributes(void **state)
{
	struct build_state draft = step(&empty, "touch -d @1.5 a");
	auto_free char *dir = cached_layer_path(rig.store, draft.layer);
	auto_free char *path = xasprintf("%s/a", dir);
	auto_close int root = -1, fd = -1;
	char value[8];

	assert_int_equal(setxattr(path, "user.a", "12", 2, 0), 0);
	exported(&draft);
	ok(cache_handle_exact_times(rig.handle, &draft, NULL, &e));
	ok(cache_handle_mount(rig.handle, &draft, &root, NULL, &e));
	fd = openat(root, "a", O_RDONLY | O_CLOEXEC);
	assert_int_equal(fgetxattr(fd, "user.a", value, sizeof value), 2);
}

static void a_deep_state_fits_a_mount(void **state)
{
	struct build_state top = step(&empty, FILES);
	struct strs layers = {0};
	auto_close int root = -1;

	for (int n = 1; 2 * n <= LIMIT_IMAGE_LAYERS; n++)
		top = step(&top, "rm -f last; touch -d @7.5 last");
	exported(&top);
	check_as_step(&top, HAS_EXACT_TIMES "; test $(stat -c %.1Y last) = 7.5");
	ok(cache_handle_mount(rig.handle, &top, &root, &layers, &e));
	assert_true(layers.n <= LIMIT_IMAGE_LAYERS);
	strs_done(&layers);
}

static void an_export_copies_the_files_that_another_build_uses(void **state)
{
	struct build_state draft = recorded("a", &empty, FILES), image;
	struct cache_handle *other;
	auto_close int root = -1;

	ok(cache_handle_open(rig.cache, &other, &e));
	assert_int_equal(cache_handle_lookup(other, "a", &draft, &e), 1);
	ok(cache_handle_exact_times(other, &draft, NULL, &e));
	ok(cache_handle_mount(other, &draft, &root, NULL, &e));
	image = exported(&draft);
	check(&image, HAS_TAR_TIMES);
	shell_in(root, HAS_EXACT_TIMES);
	cache_handle_close(other);
}

static void a_step_that_reads_no_times_copies_nothing(void **state)
{
	struct build_state draft = step(&empty, FILES), top;

	exported(&draft);
	top = step(&draft, "touch d/e/more");
	assert_string_equal(listed("mutable"), "");
	check(&top, "test $(stat -c %.2Y d) = 20.25 -a $(stat -c %Y d/e) -gt 20");
}

static void stacked_drafts_keep_their_times_when_one_is_exported(void **state)
{
	struct build_state layer = step(&empty, FILES), first, second, image;
	struct build_state a = step(&empty, "touch a"), b = step(&empty, "touch b");

	ok(cache_handle_stack(rig.handle, &a, &layer, &first, &e));
	check_as_step(&first, HAS_EXACT_TIMES);
	image = exported(&first);
	assert_int_equal(inode_of(&image, "same"), inode_of(&layer, "same"));
	ok(cache_handle_stack(rig.handle, &b, &layer, &second, &e));
	check_as_step(&second, HAS_EXACT_TIMES);
	check_as_step(&layer, HAS_EXACT_TIMES);
	check(&image, HAS_TAR_TIMES);
	image = exported(&second);
	check(&image, HAS_TAR_TIMES);
}

static void a_draft_whose_exported_layer_is_lost_is_built_again(void **state)
{
	struct build_state base = recorded("base", &empty, "touch -d @1.5 a"), image;
	struct build_state draft = recorded("top", &base, "touch -d @1 b");
	auto_free char *path = NULL;

	image = exported(&draft);
	path = xasprintf("layers/%lld", (long long)image.layer);
	rig_stop();
	ok(dir_remove(rig.place.fd, path, &e));
	rig_start();
	build_begin();
	assert_false(is_cached("top"));
	assert_int_equal(cache_handle_lookup(rig.handle, "base", &base, &e), 1);
	draft = step(&base, "touch -d @1 b");
	image = exported(&draft);
	check(&image, "test -e a -a -e b");
}

/* Builds two layers whose files have the same time in their tars, and imports them. */
static struct build_state imported(const int64_t *epoch_s)
{
	struct build_state first, second, state;

	ok(step_try(&empty, "touch -d @20.2 program; touch -d @5 old", epoch_s, &first));
	ok(step_try(&first, "touch -d @20.7 source", epoch_s, &second));
	second = exported(&second);
	first = exported(&first);
	first.created_ns = 20300 * NS_PER_MS;
	ok(cache_handle_import(rig.handle, &empty, &first, epoch_s, &state, &e));
	ok(cache_handle_import(rig.handle, &state, &second, epoch_s, &state, &e));
	assert_string_equal(state.exported, second.chain);
	check_as_step(&state, "test source -nt program; test $(stat -c %.2Y old) = 5.00");
	check(&second, "test ! source -nt program");
	return state;
}

static void imported_layers_keep_the_order_of_their_steps(void **state)
{
	imported(NULL);
}

static void imported_files_at_the_epoch_count_as_new(void **state)
{
	auto_free char *script =
		xasprintf("test $(stat -c %%Y program) -ge %lld", (long long)time(NULL));
	struct build_state top = imported(&(int64_t){10});

	check_as_step(&top, script);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(an_export_moves_the_files_and_cuts_their_times),
		RIG_TEST(later_steps_get_the_exact_times_back_also_after_a_restart),
		RIG_TEST(a_copy_keeps_extended_attributes),
		RIG_TEST(a_deep_state_fits_a_mount),
		RIG_TEST(an_export_copies_the_files_that_another_build_uses),
		RIG_TEST(a_step_that_reads_no_times_copies_nothing),
		RIG_TEST(stacked_drafts_keep_their_times_when_one_is_exported),
		RIG_TEST(a_draft_whose_exported_layer_is_lost_is_built_again),
		RIG_TEST(imported_layers_keep_the_order_of_their_steps),
		RIG_TEST(imported_files_at_the_epoch_count_as_new),
	};

	return is_privileged() ? RUN_TESTS(tests) : SKIP_TESTS(tests, NEEDS_PRIVILEGES);
}
