/*
 * Tests of node/state/swarm_keys.h.
 *
 * Each change of the unlock key is interrupted before every file operation in turn. One key must
 * then open the directory, and repeating the change must finish it.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "node/state/swarm_keys.h"

#define CERT "-----BEGIN CERTIFICATE-----\nabc\n-----END CERTIFICATE-----\n"
#define KEY "-----BEGIN PRIVATE KEY-----\nxyz\n-----END PRIVATE KEY-----\n"
#define CRASHED 3

static const char *const archives[] = {"left", "raft.old-20260101T000000Z-1"};
static const struct bytes none, first = {(uint8_t *)"the first unlock key, 32 bytes..", 32},
				second = {(uint8_t *)"the second unlock key, 32 bytes.", 32};
static char dir[64];
static int fd;
static unsigned crash_at; /* exit before this many more file operations; 0: never */

static void crash_point(void)
{
	if (crash_at && --crash_at == 0)
		_exit(CRASHED);
}

int renameat(int from, const char *old, int to, const char *new)
{
	crash_point();
	return (int)syscall(SYS_renameat2, from, old, to, new, 0);
}

int unlinkat(int at, const char *name, int flags)
{
	crash_point();
	return (int)syscall(SYS_unlinkat, at, name, flags);
}

int fsync(int file)
{
	return 0;
}

/* Creates a manager's files under `key`, and returns the key of all its logs. */
static struct seal_key *files_create(const struct bytes *key)
{
	struct swarm_wrap w = {.key = *key};
	struct seal_key *data = NULL;
	struct err e = ERR_INIT;

	(void)snprintf(dir, sizeof dir, "/tmp/shoal-keys-XXXXXX");
	assert_non_null(mkdtemp(dir));
	fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	assert_ok(swarm_identity_store(fd, dir, &w, CERT, KEY, &e), &e);
	assert_ok(swarm_raft_key_load(dir, &w, &data, &e), &e);
	assert_ok(seal_key_store(data, fd, "raft.key.0123456789abcdef.tmp", key->p, &e), &e);
	for (size_t i = 0; i < ARRAY_LEN(archives); i++) {
		auto_free char *name = xasprintf("%s/raft.key", archives[i]);

		assert_int_equal(mkdirat(fd, archives[i], 0700), 0);
		assert_int_equal(linkat(fd, "raft.key", fd, name, 0), 0);
	}
	return data;
}

static void files_remove(struct seal_key *data)
{
	seal_key_unref(data);
	close(fd);
	assert_int_equal(dir_remove(AT_FDCWD, dir, NULL), 0);
}

static unsigned n_files, n_plain;

static int file_count(const char *path, const struct stat *st, int type)
{
	auto_buf text = BUF_INIT(4096);

	if (type != FTW_F)
		return 0;
	assert_int_equal(file_read_at(AT_FDCWD, path, &text), 0);
	n_files++;
	n_plain += strstr(text.p, " plain ") || strstr(text.p, "PRIVATE KEY");
	return 0;
}

static bool decrypts(struct seal_key *reader, struct seal_key *writer)
{
	uint8_t record[8 + SEAL_OVERHEAD], back[8];
	struct sealer *r, *w;
	bool ok;

	assert_int_equal(sealer_new(reader, &r, NULL), 0);
	assert_int_equal(sealer_new(writer, &w, NULL), 0);
	assert_int_equal(seal_record(w, NULL, 0, "12345678", 8, record), 0);
	ok = seal_open(r, NULL, 0, record, sizeof record, back) == 0;
	sealer_free(r);
	sealer_free(w);
	return ok;
}

/* Checks that `key` alone opens every file, and that there are no others. */
static void files_check(const struct bytes *key, struct seal_key *old)
{
	struct swarm_wrap w = {.key = *key};
	auto_free char *cert = NULL, *node_key = NULL;
	struct seal_key *data = NULL;
	struct err e = ERR_INIT;

	n_files = n_plain = 0;
	assert_int_equal(ftw(dir, file_count, 4), 0);
	assert_int_equal(n_files, 2 + ARRAY_LEN(archives));
	assert_int_equal(n_plain, key->n ? 0 : n_files);
	assert_ok(swarm_identity_load(fd, dir, &w, &cert, &node_key, &e), &e);
	assert_string_equal(cert, CERT);
	assert_string_equal(node_key, KEY);
	assert_ok(swarm_raft_key_load(dir, &w, &data, &e), &e);
	assert_true(decrypts(data, old));
	assert_true(key->n == 0 || !decrypts(old, data));
	for (size_t i = 0; i < ARRAY_LEN(archives); i++) {
		auto_free char *name = xasprintf("%s/raft.key", archives[i]);

		seal_key_unref(data);
		assert_ok(seal_key_load(fd, name, key->p, &data, &e), &e);
		assert_true(decrypts(data, old));
	}
	seal_key_unref(data);
}

/* Returns false if the change finished before the crash point. */
static bool rewrap_crashes(const struct swarm_wrap *w, unsigned at)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		crash_at = at;
		_exit(swarm_keys_rewrap(dir, w, NULL) < 0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status) && WEXITSTATUS(status) != 1);
	return WEXITSTATUS(status) == CRASHED;
}

/* Does what a restarted manager does: finish the change with the key that unlocks it. */
static void restart(const struct bytes *from, const struct bytes *to)
{
	struct swarm_wrap w = {0};
	struct err e = ERR_INIT;

	if (swarm_keys_are_locked(dir, true)) {
		assert_true((from->n && swarm_keys_unlock(dir, true, from->p, &w) == 0) ||
			    (to->n && swarm_keys_unlock(dir, true, to->p, &w) == 0));
		assert_ok(swarm_keys_rewrap(dir, &w, &e), &e);
	}
	assert_ok(swarm_keys_rewrap(dir, &(struct swarm_wrap){.key = *to, .before = w.key}, &e),
		  &e);
	swarm_wrap_done(&w);
}

static void change_check(const struct bytes *from, const struct bytes *to)
{
	bool crashed = true;
	unsigned at;

	for (at = 1; crashed; at++) {
		struct seal_key *old = files_create(from);

		crashed = rewrap_crashes(&(struct swarm_wrap){.key = *to, .before = *from}, at);
		if (crashed)
			restart(from, to);
		files_check(to, old);
		files_remove(old);
	}
	assert_true(at > 6);
}

static void turning_on_survives_every_crash(void **state)
{
	change_check(&none, &first);
}

static void a_rotation_survives_every_crash(void **state)
{
	change_check(&first, &second);
}

static void turning_off_survives_every_crash(void **state)
{
	change_check(&first, &none);
}

static void only_the_right_key_unlocks(void **state)
{
	struct seal_key *data = files_create(&first);
	struct swarm_wrap w = {0};

	assert_true(swarm_keys_are_locked(dir, true));
	assert_int_equal(swarm_keys_unlock(dir, true, second.p, &w), -ENOKEY);
	assert_int_equal(swarm_keys_unlock(dir, false, second.p, &w), -ENOKEY);
	assert_int_equal(w.key.n, 0);
	/* Without its identity a manager can still be unlocked, and then recovered. */
	assert_int_equal(unlinkat(fd, "identity.pem", 0), 0);
	assert_true(swarm_keys_are_locked(dir, true));
	assert_false(swarm_keys_are_locked(dir, false));
	assert_int_equal(swarm_keys_unlock(dir, true, second.p, &w), -ENOKEY);
	assert_int_equal(swarm_keys_unlock(dir, true, first.p, &w), 0);
	swarm_wrap_done(&w);
	files_remove(data);
}

/* A flipped bit in raft.key looks the same as another unlock key. */
static void a_damaged_raft_key_does_not_reject_the_right_key(void **state)
{
	struct seal_key *data = files_create(&first), *back = NULL;
	struct swarm_wrap w = {0};
	struct err e = ERR_INIT;

	assert_ok(seal_key_store(data, fd, "raft.key", (uint8_t[SEAL_KEY_LEN]){0}, &e), &e);
	assert_int_equal(swarm_keys_unlock(dir, true, second.p, &w), -ENOKEY);
	assert_int_equal(swarm_keys_unlock(dir, true, first.p, &w), 0);
	assert_ok(swarm_keys_rewrap(dir, &w, &e), &e);
	assert_int_equal(swarm_raft_key_load(dir, &w, &back, &e), -ENOKEY);
	assert_non_null(strstr(e.msg, "raft.key is damaged"));
	swarm_wrap_done(&w);
	files_remove(data);
}

static void an_archive_with_an_unknown_key_is_left_alone(void **state)
{
	struct seal_key *data = files_create(&none), *back = NULL;
	struct err e = ERR_INIT;

	assert_ok(seal_key_store(data, fd, "left/raft.key", first.p, &e), &e);
	assert_false(swarm_keys_are_locked(dir, true));
	assert_ok(swarm_keys_rewrap(dir, &(struct swarm_wrap){.key = second}, &e), &e);
	assert_ok(seal_key_load(fd, "left/raft.key", first.p, &back, &e), &e);
	seal_key_unref(back);
	files_remove(data);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(turning_on_survives_every_crash),
		TEST(a_rotation_survives_every_crash),
		TEST(turning_off_survives_every_crash),
		TEST(only_the_right_key_unlocks),
		TEST(a_damaged_raft_key_does_not_reject_the_right_key),
		TEST(an_archive_with_an_unknown_key_is_left_alone),
	};

	return RUN_TESTS(tests);
}
