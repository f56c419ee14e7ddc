/*
 * Tests of agent/volume/mount_call.h.
 *
 * A call that waits on a semaphore stands for one on a dead mount. tests/host/test_dead_mounts.py
 * has real ones.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/volume/mount_call.h"
#include "base/clock.h"
#include "base/limits/volume.h"
#include "base/mem.h"

#define TIMEOUT_MS 100 /* timing: it is meant to expire, and abandon() raises it as needed */

static sem_t revived;
static atomic_uint n_stuck;

static int succeed(char *const *args, struct err *e)
{
	return 7;
}

static int hang(char *const *args, struct err *e)
{
	n_stuck++;
	(void)sem_wait(&revived);
	n_stuck--;
	return args[0] ? (int)strtol(args[0], NULL, 10) : 0;
}

static int call(const char *share, const char *path, int (*run)(char *const *, struct err *))
{
	return mount_call(&(struct mount_request){.path = path, .share = share, .run = run}, NULL);
}

/* Makes a call that is abandoned while it runs. On a busy host it may time out before that. */
static void abandon(struct mount_request request, int64_t timeout_ms)
{
	unsigned before = n_stuck;

	request.run = hang;
	request.timeout_ms = timeout_ms;
	for (; n_stuck == before; request.timeout_ms += 10)
		assert_int_equal(mount_call(&request, NULL), -EAGAIN);
}

static void abandon_many(const char *share, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		auto_free char *path = xasprintf("/%u", i);

		abandon((struct mount_request){.path = path, .share = share}, 1);
	}
}

static void revive(const char *share, const char *path)
{
	for (unsigned n = n_stuck; n > 0; n--)
		assert_int_equal(sem_post(&revived), 0);
	while (n_stuck || call(share, path, succeed) != 7)
		(void)poll(NULL, 0, 1);
}

static void a_stuck_path_is_refused_until_it_responds(void **state)
{
	const struct mount_request again = {.path = "/proc/sys", .run = succeed};
	struct err e = ERR_INIT;

	abandon(again, TIMEOUT_MS);
	assert_int_equal(mount_call(&again, &e), -EAGAIN);
	assert_non_null(strstr(e.msg, "/proc/sys: the file system at /proc"));
	assert_int_equal(call(NULL, "/proc/self", succeed), 7);
	revive(NULL, "/proc/sys");
}

static void a_dead_file_system_takes_only_its_share(void **state)
{
	abandon_many("dead", LIMIT_MOUNT_CALLS);
	assert_int_equal(call("dead", "/another", hang), -EAGAIN);
	assert_int_equal(n_stuck, LIMIT_MOUNT_CALLS);
	assert_int_equal(call("healthy", "/0", succeed), 7);
	revive("dead", "/another");
}

static void *call_without_timeout(void *unused)
{
	const struct mount_request request = {
		.path = "/", .share = "slow", .run = hang, .timeout_ms = INT32_MAX};

	return (void *)(intptr_t)mount_call(&request, NULL);
}

static void a_shutdown_shortens_the_timeout(void **state)
{
	uint64_t begin_ms = clock_mono_ms();
	pthread_t thread;
	void *rc;

	assert_int_equal(pthread_create(&thread, NULL, call_without_timeout, NULL), 0);
	while (!n_stuck)
		(void)poll(NULL, 0, 1);
	mount_calls_hurry(true);
	assert_int_equal(pthread_join(thread, &rc), 0);
	mount_calls_hurry(false);
	assert_int_equal((intptr_t)rc, -EAGAIN);
	assert_true(clock_mono_ms() - begin_ms >= LIMIT_MOUNT_HURRY_MS);
	revive("slow", "/");
}

static void abandoned_calls_are_limited_in_all(void **state)
{
	const struct mount_request request = {.path = "/", .run = succeed};
	struct err e = ERR_INIT;

	for (unsigned i = 0; mount_call(&request, &e) == 7; i++) {
		auto_free char *share = xasprintf("dead-%u", i);

		assert_true(n_stuck < LIMIT_MOUNT_ABANDONED);
		assert_int_equal(mount_call(&(struct mount_request){.path = share,
								    .share = share,
								    .run = hang,
								    .timeout_ms = 1},
					    NULL),
				 -EAGAIN);
	}
	assert_non_null(strstr(e.msg, "too many calls"));
	for (unsigned i = 0; i < LIMIT_MOUNT_ABANDONED; i++) /* some may not have begun to hang */
		assert_int_equal(sem_post(&revived), 0);
	revive(NULL, "/");
}

static int is_open(char *const *args, struct err *e)
{
	return syscall(SYS_fcntl, strtol(args[0], NULL, 10), F_GETFD) >= 0;
}

static void a_call_does_not_hold_the_descriptors_of_the_process(void **state)
{
	auto_close int fd = open("/", O_RDONLY | O_CLOEXEC);
	auto_free char *number = xasprintf("%d", fd);
	const struct mount_request request = {.path = "/", .run = is_open, .args = {number}};

	assert_int_equal(mount_call(&request, NULL), 0);
	assert_true(fcntl(fd, F_GETFD) >= 0);
}

static void a_descriptor_that_comes_too_late_is_closed(void **state)
{
	char number[16], byte;
	int ends[2];

	assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
	(void)snprintf(number, sizeof number, "%d", ends[1]);
	abandon((struct mount_request){.path = "/", .share = "x", .args = {number}, .opens = true},
		TIMEOUT_MS);
	revive("x", "/");
	assert_int_equal(read(ends[0], &byte, 1), 0);
	close(ends[0]);
}

static void a_probe_accepts_any_response(void **state)
{
	static const char *const paths[] = {"/",
					    "",
					    "//proc//self/",
					    "/no/such",
					    "/dev/null/x",
					    "/proc/self/root/proc/../proc"};

	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		assert_int_equal(mount_probe(paths[i], NULL), 0);
}

static int setup(void **state)
{
	return sem_init(&revived, 0, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_stuck_path_is_refused_until_it_responds),
		TEST(a_dead_file_system_takes_only_its_share),
		TEST(a_shutdown_shortens_the_timeout),
		TEST(a_call_does_not_hold_the_descriptors_of_the_process),
		TEST(a_descriptor_that_comes_too_late_is_closed),
		TEST(a_probe_accepts_any_response),
		TEST(abandoned_calls_are_limited_in_all),
	};

	return RUN_TESTS_WITH(tests, setup, NULL);
}
