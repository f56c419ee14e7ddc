/*
 * The file sync protocol: transfers between the real sender and receiver, and senders that
 * misbehave.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/clock.h"
#include "base/crypt/crypto.h"
#include "base/file.h"
#include "base/filesync/list.h"
#include "base/limits/build/source.h"
#include "unit/base/filesync_rig.h"

#define STRS(...)                                                                                  \
	{                                                                                          \
		(char **)(const char *[]){__VA_ARGS__}, ARRAY_LEN(((const char *[]){__VA_ARGS__})) \
	}
#define DIRECTORY (1u << 31 | 0755)
#define SYMLINK (1u << 27 | 0777)

static char top[64];
static struct err e;
static struct filesync_index *the_index;
static uint64_t transferred;

/* Runs a command in the test's directory, which has "from" and "to". Returns its output. */
static const char *shell(const char *command)
{
	static char output[4096];
	FILE *f = popen(command, "re");

	output[fread(output, 1, sizeof output - 1, f)] = '\0';
	if (pclose(f) != 0)
		fail_msg("%s failed: %s", command, output);
	return output;
}

static const char *listing(void)
{
	return shell("cd to && find . -mindepth 1 -printf '%P\\n' | LC_ALL=C sort | tr '\\n' ' '");
}

static void assert_copy(void)
{
	shell("for d in from to; do (cd $d; find . -mindepth 1 -printf '%P %y %m %T@ %l %n\\n'; "
	      "find . -type f -exec cksum {} +) | sort >$d.txt; done; diff from.txt to.txt");
}

static int setup(void **state)
{
	(void)snprintf(top, sizeof top, "/tmp/shoal-filesync-XXXXXX");
	return mkdtemp(top) && chdir(top) == 0 ? mkdir("from", 0755) | mkdir("to", 0755) : -1;
}

static int teardown(void **state)
{
	filesync_index_free(TAKE_PTR(the_index));
	shell("chmod -R u+rwX .");
	return dir_remove(AT_FDCWD, top, NULL);
}

static void on_progress(void *arg, uint64_t bytes)
{
	transferred = bytes;
}

static int receive(struct rig_sender *sender, const struct filesync_filter *filter, bool indexed)
{
	auto_close int to = open("to", O_RDONLY | O_DIRECTORY);
	struct filesync_target target = {.dir = to, .progress.report = on_progress};

	filesync_index_free(TAKE_PTR(the_index));
	if (indexed)
		target.index = the_index = filesync_index_open(AT_FDCWD);
	return rig_transfer(sender, filter, &target, &e);
}

static int try_sync(const struct filesync_filter *filter, bool indexed)
{
	auto_close int from = open("from", O_RDONLY | O_DIRECTORY);
	struct rig_sender sender = {
		.source = {.roots = &(struct filesync_root){.dir = from}, .n_roots = 1}};

	return receive(&sender, filter, indexed);
}

static void sync_all(void)
{
	assert_ok(try_sync(NULL, true), &e);
	assert_copy();
}

static void assert_digest(const char *path, const char *content)
{
	uint8_t expected[SHA256_LEN];

	crypto_sha256(content, strlen(content), expected);
	assert_non_null(filesync_index_digest(the_index, path));
	assert_memory_equal(filesync_index_digest(the_index, path), expected, sizeof expected);
}

/* ---- The real sender ---- */

static void copies_every_kind_of_file(void **state)
{
	shell("cd from; mkdir -p sub/deep sub-a locked; printf one >sub/f; : >empty; "
	      "ln sub/f sub-a/hard; ln -s /etc/passwd link; mkfifo pipe; printf x >locked/f; "
	      "chmod 4750 sub/f; chmod 555 locked; touch -d 1969-01-01T00:00:00.5 empty; "
	      "head -c 3000000 /dev/urandom >large");
	sync_all();
	assert_digest("sub/f", "one");
	assert_digest("sub-a/hard", "one");
	assert_digest("empty", "");
	assert_null(filesync_index_digest(the_index, "link"));
	assert_null(filesync_index_digest(the_index, "absent"));
	assert_true(filesync_index_size(the_index) > 3000000);
}

static void sends_only_what_changed(void **state)
{
	uint8_t version[FILESYNC_DIGEST_LEN];
	struct stat before, after;

	shell("cd from; mkdir d; head -c 100000 /dev/urandom >d/large; echo 1 >d/small");
	sync_all();
	memcpy(version, filesync_index_version(the_index), sizeof version);
	assert_int_equal(stat("index", &before), 0);
	sync_all();
	assert_int_equal(stat("index", &after), 0);
	assert_true(transferred < 200 && before.st_ino == after.st_ino);
	assert_memory_equal(&before.st_mtim, &after.st_mtim, sizeof after.st_mtim);
	assert_memory_equal(version, filesync_index_version(the_index), sizeof version);

	shell("echo 22 >from/d/small");
	sync_all();
	assert_true(transferred < 200);
	assert_digest("d/small", "22\n");
	assert_memory_not_equal(version, filesync_index_version(the_index), sizeof version);
}

static void follows_every_kind_of_change(void **state)
{
	static const char *const changes[] = {
		"mkdir -p a/b/c z; echo 1 >a/b/c/f; echo 2 >a/g; ln a/g h; echo 3 >z/last",
		"echo changed >a/g",
		"rm a/g",
		"rm -r a/b; echo file >a/b",
		"rm a/b; ln -s ../z a/b",
		"rm a/b; mkdir a/b; echo 4 >a/b/last",
		"chmod 700 a; chmod 600 h",
		"rm z/last",
		"rmdir z",
		"rm -r a h",
	};

	sync_all();
	for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
		auto_free char *command = xasprintf("cd from; %s", changes[i]);

		shell(command);
		sync_all();
	}
}

static void notices_changes_that_keep_the_size_and_time(void **state)
{
	static const char *const changes[] = {
		"echo 1 >f; ln f hard; touch -d 1985-10-26 f",
		"echo 2 >f; touch -d 1985-10-26 f",
		"echo 3 >f; touch -d 1985-10-26T00:00:00.5 f",
		"echo 4 >f; touch -d 1985-10-26T00:00:00.5 f",
		"mkdir a b; echo 5 >a/f; echo 6 >b/f; touch -r f a/f b/f",
		"mv a c; mv b a; mv c b",
	};

	for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
		auto_free char *command = xasprintf("cd from; %s", changes[i]);

		shell(command);
		sync_all();
	}
	shell("head -c 100000 /dev/urandom >from/large; touch -d @1 from/large");
	sync_all();
	sync_all();
	assert_true(transferred < 1000);
}

static void copies_extended_attributes(void **state)
{
	char value[8];

	shell("mkdir from/d; echo 1 >from/f");
	if (setxattr("from/f", "user.a", "x\0y", 3, 0) < 0)
		skip_because("/tmp has no extended attributes");
	assert_int_equal(setxattr("from/d", "user.b", "", 0, 0), 0);
	sync_all();
	assert_int_equal(getxattr("to/f", "user.a", value, sizeof value), 3);
	assert_int_equal(getxattr("to/d", "user.b", value, sizeof value), 0);
	assert_int_equal(removexattr("from/d", "user.b"), 0);
	sync_all();
	assert_int_equal(getxattr("to/d", "user.b", value, sizeof value), -1);
}

/* More files than can be requested at once, with more data than the connection's windows hold. */
static void sends_many_files(void **state)
{
	auto_free char *command =
		xasprintf("cd from; head -c %d /dev/urandom | split -b 20000 -a 3",
			  4 * LIMIT_SYNC_REQUESTS * 20000);

	shell(command);
	sync_all();
}

static void applies_filters(void **state)
{
	const struct {
		struct filesync_filter filter;
		const char *expected;
	} cases[] = {
		{{.exclude = STRS("a", "!a/b/keep", "l*", "*.tsx", "ü", "self")},
		 "a a/b a/b/keep top "},
		{{.follow = STRS("link/keep")}, "a a/b a/b/keep link "},
		{{.follow = STRS("l*2")}, "a a/b a/b/drop a/b/keep link link2 "},
		{{.follow = STRS("/./top", "absent", "ü", "loop")}, "loop top ü "},
		{{.follow = STRS("[[]id].tsx", "self/top")}, "[id].tsx self top "},
		{{.follow = STRS("a"), .exclude = STRS("**/drop")}, "a a/b a/b/keep a/other "},
		{{.include = STRS("*/b/k*")}, "a a/b a/b/keep "},
	};

	shell("cd from; mkdir -p a/b; touch a/b/keep a/b/drop a/other top '[id].tsx' ü; "
	      "ln -s ../../a/b link; ln -s /link link2; ln -s loop/x loop; ln -s . self");
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_ok(try_sync(&cases[i].filter, true), &e);
		assert_string_equal(listing(), cases[i].expected);
	}
}

static void sends_everything_for_too_many_paths(void **state)
{
	CLEANUP(filesync_filter_done) struct filesync_filter filter = {0};

	shell("touch from/f");
	for (int i = 0; i <= LIMIT_SYNC_FOLLOW; i++)
		*LIST_ADD(&filter.follow) = xasprintf("%d", i);
	assert_ok(try_sync(&filter, true), &e);
	assert_copy();
}

static void merges_without_an_index(void **state)
{
	shell("mkdir -p from/x/d from/y to/linux_amd64/f outside; echo 1 >from/x/d/g; "
	      "echo 2 >from/x/f; echo 3 >from/y/f; touch to/mine; ln -s ../../outside "
	      "to/linux_amd64/d");
	auto_close int x = open("from/x", O_RDONLY), y = open("from/y", O_RDONLY);
	struct filesync_root roots[] = {{x, "linux_amd64"}, {y, "linux_arm64"}};
	struct rig_sender sender = {.source = {.roots = roots, .n_roots = 2}};

	assert_ok(receive(&sender, NULL, false), &e);
	assert_string_equal(shell("ls outside; cat to/linux_amd64/d/g to/*/f to/mine"),
			    "1\n2\n3\n");
}

static void starts_afresh_without_a_valid_index(void **state)
{
	static const char *const damage[] = {
		"rm index",
		"truncate -s -3 index",
		"printf another-format | dd of=index conv=notrunc status=none",
	};

	shell("echo 1 >from/f");
	sync_all();
	for (size_t i = 0; i < ARRAY_LEN(damage); i++) {
		shell("echo lost >to/f; touch to/extra");
		shell(damage[i]);
		sync_all();
	}
}

static void refuses_deep_trees(void **state)
{
	auto_free char *command =
		xasprintf("mkdir -p from/$(printf 'd/%%.0s' $(seq %d))", LIMIT_SYNC_DEPTH + 1);

	shell(command);
	assert_int_equal(try_sync(NULL, true), -EREMOTEIO);
	assert_non_null(strstr(e.msg, "directories deep"));
}

/* ---- Scripted senders ---- */

struct script {
	struct sync_stat list[4];
	const char *content[4]; /* by ID; a request for NULL ends the call */
	uint32_t id_error;      /* added to the IDs of DATA packets */
	int64_t requested_ns;   /* the time of the last request */
};

static int script_run(struct grpc_call *call, void *arg, struct err *err)
{
	struct script *s = arg;
	int rc = 0;

	for (struct sync_stat *st = s->list; rc == 0 && st->path; st++)
		rc = grpc_send(call, &sync_packet_table, &(struct sync_packet){.stat = st}, err);
	for (rc = sync_packet_send(call, SYNC_STAT, 0, err); rc >= 0;) {
		struct sync_packet p = {0};
		const char *content;

		rc = sync_packet_receive(call, &p, err);
		sync_packet_done(&(struct sync_packet){.data = p.data});
		if (rc < 0 || p.type == SYNC_FIN)
			return rc < 0 ? rc : sync_packet_send(call, SYNC_FIN, 0, err);
		s->requested_ns = clock_wall_ns();
		content = s->content[p.id];
		p = (struct sync_packet){SYNC_DATA, NULL, p.id + s->id_error, {(uint8_t *)"?", 1}};
		if (content)
			p.data = (struct bytes){(uint8_t *)content, strlen(content)};
		rc = p.data.n ? grpc_send(call, &sync_packet_table, &p, err) : 0;
		if (!content)
			return 0;
		if (rc == 0)
			rc = sync_packet_send(call, SYNC_DATA, p.id, err);
	}
	return rc;
}

static int play(struct script *s)
{
	return receive(&(struct rig_sender){.script = script_run, .arg = s}, NULL, true);
}

#define ENTRY(name, ...)                            \
	{                                           \
		.path = (char *)(name), __VA_ARGS__ \
	}

static void refuses_invalid_lists(void **state)
{
	static struct script scripts[] = {
		{.list = {ENTRY("../escape")}},
		{.list = {ENTRY("/absolute")}},
		{.list = {ENTRY(".")}},
		{.list = {ENTRY("")}},
		{.list = {ENTRY("d", .mode = DIRECTORY), ENTRY("d/../../escape")}},
		{.list = {ENTRY("d", .mode = DIRECTORY), ENTRY("d//f")}},
		{.list = {ENTRY("d", .mode = DIRECTORY), ENTRY("d")}},
		{.list = {ENTRY("b"), ENTRY("a")}},
		{.list = {ENTRY("a"), ENTRY("a")}},
		{.list = {ENTRY("d/f")}},
		{.list = {ENTRY("l", .mode = SYMLINK, .link = (char *)".."), ENTRY("l/escape")}},
		{.list = {ENTRY("l", .mode = SYMLINK)}},
		{.list = {ENTRY("h", .link = (char *)"../from/secret")}},
		{.list = {ENTRY("h", .link = (char *)"h")}},
		{.list = {ENTRY("h", .link = (char *)"later"), ENTRY("later")}},
		{.list = {ENTRY("a", .mode = SYMLINK, .link = (char *)"../from/secret"),
			  ENTRY("h", .link = (char *)"a")}},
		{.list = {ENTRY("f", .size = -1)}},
	};

	shell("echo 1 >from/secret");
	sync_all();
	for (size_t i = 0; i < ARRAY_LEN(scripts); i++) {
		assert_int_equal(play(&scripts[i]), -EBADMSG);
		assert_string_equal(listing(), "secret ");
	}
	assert_int_equal(play(&(struct script){{ENTRY("f", .size = 1)}, {"1"}, .id_error = 1}),
			 -EBADMSG);
}

static void limits_sizes(void **state)
{
	auto_free uint8_t *value = xcalloc(1, LIMIT_SYNC_XATTRS);
	struct sync_xattr xattr = {(char *)"user.large", {value, LIMIT_SYNC_XATTRS}};
	struct script grown = {.list = {ENTRY("f", .size = 1)}, .content = {"12345"}};
	auto_close int to = open("to", O_RDONLY | O_DIRECTORY);

	assert_int_equal(play(&(struct script){.list = {ENTRY("f", .xattrs = {&xattr, 1})}}),
			 -EMSGSIZE);
	assert_int_equal(play(&(struct script){.list = {ENTRY("f", .size = 1LL << 60)}}), -ENOSPC);
	assert_int_equal(play(&(struct script){.list = {ENTRY("a", .size = INT64_MAX),
							ENTRY("b", .size = INT64_MAX)}}),
			 -EFBIG);
	assert_int_equal(rig_transfer(&(struct rig_sender){.script = script_run, .arg = &grown},
				      NULL, &(struct filesync_target){to, .max_bytes = 4}, &e),
			 -EFBIG);
	assert_string_equal(listing(), "");
}

static void limits_the_list(void **state)
{
	auto_buf space = {0};
	const struct sync_entry *entry =
		sync_entry_make(&(struct sync_entry){0}, "f", "", NULL, &space);

	assert_int_equal(sync_list_add(&(struct sync_list){.n = LIMIT_SYNC_FILES}, entry, &e),
			 -EMSGSIZE);
	assert_int_equal(sync_list_add(&(struct sync_list){.size = LIMIT_SYNC_LIST}, entry, &e),
			 -EMSGSIZE);
}

static void resumes_an_interrupted_transfer(void **state)
{
	struct script s = {
		.list = {ENTRY("a", 0644, .size = 1, .mtime_ns = 1), ENTRY("b", 0644, .size = 2)},
		.content = {"1"}};

	assert_true(play(&s) < 0);
	assert_string_equal(listing(), "a ");
	s.content[0] = NULL;
	s.content[1] = "22";
	assert_ok(play(&s), &e);
	assert_string_equal(shell("cat to/a to/b"), "122");
}

static void requests_a_changing_file_again(void **state)
{
	struct script s = {.list = {ENTRY("a", 0644, .size = 2, .mtime_ns = 1),
				    ENTRY("b", 0644, .link = (char *)"a")},
			   .content = {"grown"}};

	assert_ok(play(&s), &e);
	assert_digest("a", "grown");
	assert_digest("b", "grown");
	s.content[0] = "";
	assert_int_equal(play(&s), -EIO);
	assert_non_null(strstr(e.msg, "cannot read a: it is not readable"));
	s.content[0] = "ok";
	assert_ok(play(&s), &e);
	assert_digest("b", "ok");
	assert_string_equal(shell("cat to/a to/b"), "okok");
}

static void always_requests_a_file_whose_time_is_a_whole_second(void **state)
{
	struct script s = {
		.list = {ENTRY("coarse", 0644, .size = 1, .mtime_ns = 1, .ctime_ns = NS_PER_SEC),
			 ENTRY("exact", 0644, .size = 1, .mtime_ns = NS_PER_SEC + 1),
			 ENTRY("fixed", 0644, .size = 1, .mtime_ns = NS_PER_SEC)},
		.content = {"1", "2", "3"}};

	assert_ok(play(&s), &e);
	s.content[0] = s.content[1] = s.content[2] = "4";
	assert_ok(play(&s), &e);
	assert_string_equal(shell("cat to/coarse to/exact to/fixed"), "424");
	assert_digest("fixed", "4");
}

static void repairs_an_unverified_copy(void **state)
{
	static const char *const versions[] = {"abc", "abc", "abd", "ab", "abc", "abcd", "xyz"};
	struct script s = {.list = {ENTRY("f", 0644, .size = 3, .mtime_ns = NS_PER_SEC),
				    ENTRY("hard", 0644, .link = (char *)"f")}};

	for (size_t i = 0; i < ARRAY_LEN(versions); i++) {
		s.content[0] = versions[i];
		assert_ok(play(&s), &e);
		assert_string_equal(shell("cmp to/f to/hard && cat to/f"), versions[i]);
		assert_string_equal(shell("stat -c %Y to/f"), "1\n");
		assert_digest("hard", versions[i]);
	}
	s.content[0] = NULL; /* the transfer is interrupted after a byte that differs */
	assert_true(play(&s) < 0);
	s.content[0] = "xyz";
	assert_ok(play(&s), &e);
	assert_string_equal(shell("cat to/f to/hard"), "xyzxyz");
}

static void requests_a_file_after_the_tick_of_its_change(void **state)
{
	struct script s = {.list = {ENTRY("f", 0644, .size = 1, .mtime_ns = clock_wall_ns())},
			   .content = {"1"}};

	assert_ok(play(&s), &e);
	assert_true(s.requested_ns - s.list[0].mtime_ns >= 16 * NS_PER_MS);
	s.list[0].mtime_ns = INT64_MAX; /* it does not wait for the future */
	assert_ok(play(&s), &e);
}

#define CASE(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(copies_every_kind_of_file),
		CASE(sends_only_what_changed),
		CASE(follows_every_kind_of_change),
		CASE(notices_changes_that_keep_the_size_and_time),
		CASE(copies_extended_attributes),
		CASE(sends_many_files),
		CASE(applies_filters),
		CASE(sends_everything_for_too_many_paths),
		CASE(merges_without_an_index),
		CASE(starts_afresh_without_a_valid_index),
		CASE(refuses_deep_trees),
		CASE(refuses_invalid_lists),
		CASE(limits_sizes),
		CASE(limits_the_list),
		CASE(resumes_an_interrupted_transfer),
		CASE(requests_a_changing_file_again),
		CASE(always_requests_a_file_whose_time_is_a_whole_second),
		CASE(repairs_an_unverified_copy),
		CASE(requests_a_file_after_the_tick_of_its_change),
	};

	return RUN_TESTS(tests);
}
