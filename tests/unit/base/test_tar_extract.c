/*
 * Tests of base/tar/tar_extract.h on a file system without O_TMPFILE.
 *
 * overlayfs is one before Linux 6.10. A seccomp filter gives its answer on any kernel. The other
 * cases are tested through `cp`, in tests/host.
 */
#include "unit/test.h"

#include <dirent.h>
#include <endian.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "base/file.h"
#include "base/tar/tar_extract.h"

#define FLAGS_OFFSET (offsetof(struct seccomp_data, args[2]) + (BYTE_ORDER == BIG_ENDIAN ? 4 : 0))

static void refuse_tmpfile(void)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_openat, 0, 3),
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, FLAGS_OFFSET),
		BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, O_TMPFILE & ~O_DIRECTORY, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EOPNOTSUPP),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};
	const struct sock_fprog filter = {ARRAY_LEN(code), code};

	assert_int_equal(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
	assert_int_equal(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter), 0);
}

static int open_dir(void *arg, const char *path, bool create)
{
	return open(arg, O_PATH | O_DIRECTORY | O_CLOEXEC);
}

static int count_files(const char *path)
{
	DIR *dir = opendir(path);
	int n = -2; /* "." and ".." */

	assert_non_null(dir);
	while (readdir(dir))
		n++;
	closedir(dir);
	return n;
}

/* Extracts the file "f" with `text`, and expects it to contain `expected` afterwards. */
static void extract_one(char *dir, const char *text, bool commit, const char *expected)
{
	const struct tar_member m = {.name = "f", .type = TAR_FILE, .mode = 0644};
	struct tar_extract *x =
		tar_extract_new(&(struct tar_extract_options){.open_dir = open_dir, .arg = dir});
	auto_free char *path = xasprintf("%s/f", dir);
	auto_buf content = BUF_INIT(100);
	struct err e = ERR_INIT;
	int fd, before = count_files(dir);

	assert_ok(tar_extract_member(x, &m, &fd, &e), &e);
	assert_int_equal(file_write_fd(fd, text, strlen(text)), 0);
	assert_int_equal(count_files(dir), before + 1);
	if (commit)
		assert_ok(tar_extract_commit(x, &m, &e), &e);
	tar_extract_free(x);
	assert_int_equal(count_files(dir), 1);
	assert_int_equal(file_read_at(AT_FDCWD, path, &content), 0);
	assert_string_equal(buf_text(&content), expected);
}

static void a_named_draft_is_renamed_or_removed(void **state)
{
	char dir[] = "/tmp/shoal-test-tar-XXXXXX";
	struct err e = ERR_INIT;

	assert_non_null(mkdtemp(dir));
	refuse_tmpfile();
	extract_one(dir, "first", true, "first");
	extract_one(dir, "unfinished", false, "first");
	extract_one(dir, "second", true, "second");
	assert_ok(dir_remove(AT_FDCWD, dir, &e), &e);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_named_draft_is_renamed_or_removed),
	};

	return RUN_TESTS(tests);
}
