/*
 * Tests of builder/run/platforms.c, with entries as Debian's qemu-user-static registers them.
 */
#include <fcntl.h>

#include "base/file.h"
#include "builder/run/run_impl.h"
#include "unit/test.h"

#define ARM64                                                        \
	"offset 0\nmagic 7f454c460201010000000000000000000200b700\n" \
	"mask ffffffffffffff00fffffffffffffffffeffffff\n"
#define S390X                                                        \
	"offset 0\nmagic 7f454c4602020100000000000000000000020016\n" \
	"mask ffffffffffffff00fffffffffffffffffffeffff\n"
#define ARM                                                          \
	"offset 0\nmagic 7f454c4601010100000000000000000002002800\n" \
	"mask ffffffffffffff00fffffffffffffffffeffffff\n"
#define ENABLED "enabled\ninterpreter /usr/bin/qemu\nflags: POF\n"

static void assert_emulated(const char *status, const char *entry, const char *expected)
{
	CLEANUP(strs_done) struct strs found = {0};
	auto_buf text = BUF_INIT(256);
	char path[] = "/tmp/shoal-binfmt-XXXXXX";
	auto_close int dir = open(mkdtemp(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	assert_int_equal(file_write_unsynced(dir, "status", status, strlen(status), 0600), 0);
	assert_int_equal(file_write_unsynced(dir, "entry", entry, strlen(entry), 0600), 0);
	run_emulated_platforms(path, &found);
	assert_int_equal(dir_remove(AT_FDCWD, path, NULL), 0);
	STRS_EACH (name, &found)
		(void)buf_addf(&text, "%s%s", text.len ? " " : "", name);
	assert_string_equal(buf_text(&text), expected);
}

static void test_entries_are_matched_by_their_magic(void **state)
{
	assert_emulated("enabled\n", ENABLED ARM64, "linux/arm64");
	assert_emulated("enabled\n", ENABLED S390X, "linux/s390x");
	assert_emulated("enabled\n", ENABLED ARM, "linux/arm/v7 linux/arm/v6");
}

static void test_unusable_entries_are_ignored(void **state)
{
	assert_emulated("disabled\n", ENABLED ARM64, "");
	assert_emulated("enabled\n", "disabled\ninterpreter /q\nflags: F\n" ARM64, "");
	assert_emulated("enabled\n", "enabled\ninterpreter /F\nflags: PO\n" ARM64, "");
	assert_emulated("enabled\n", ENABLED "extension .exe\n", "");
	assert_emulated("enabled\n", ENABLED "offset 0\nmagic 4d5a\n", "");
	assert_emulated("enabled\n", ENABLED "offset 0\nmagic 7f\nmask 0000\n", "");
}

static void test_the_host_comes_first(void **state)
{
	CLEANUP(strs_done) struct strs all = {0};

	run_platforms(&all);
	assert_true(run_platform_is_supported(all.v[0]));
	assert_false(run_platform_is_supported("windows/amd64"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_entries_are_matched_by_their_magic),
		TEST(test_unusable_entries_are_ignored),
		TEST(test_the_host_comes_first),
	};

	return RUN_TESTS(tests);
}
