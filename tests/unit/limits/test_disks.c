/*
 * How a failing automount is checked. The responses are those of systemd's automount units.
 */
#include "unit/limits/rig.h"

#include <sys/vfs.h>

#include "base/disks.h"
#include "base/limits/disks.h"

static int mount_error;
static unsigned triggers;

WRAP(statfs);
int wrap_statfs(const char *path, struct statfs *ret)
{
	triggers++;
	errno = mount_error;
	return mount_error ? -1 : real_statfs(path, ret);
}

/* Checks a path on /proc, which is mounted on every host. */
static int check(void)
{
	struct err e = ERR_INIT;

	return disk_check("\n/proc\n", "/proc/sys", &e);
}

static void any_error_means_that_the_disk_is_missing(void **state)
{
	static const int errors[] = {ENODEV, EHOSTDOWN, EIO, ENOENT};

	clock_stop();
	for (size_t i = 0; i < ARRAY_LEN(errors); i++) {
		mount_error = errors[i];
		assert_int_equal(check(), -EAGAIN);
		clock_advance(LIMIT_AUTOMOUNT_PAUSE_MS);
		mount_error = 0;
		assert_int_equal(check(), 0);
	}
}

static void a_failed_automount_is_not_triggered_during_the_pause(void **state)
{
	clock_stop();
	triggers = 0;
	mount_error = ENODEV;
	assert_int_equal(check(), -EAGAIN);
	clock_advance(LIMIT_AUTOMOUNT_PAUSE_MS - 1);
	assert_int_equal(check(), -EAGAIN);
	assert_int_equal(triggers, 1);
	clock_advance(1);
	mount_error = 0;
	assert_int_equal(check(), 0);
	assert_int_equal(triggers, 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(any_error_means_that_the_disk_is_missing),
		TEST(a_failed_automount_is_not_triggered_during_the_pause),
	};

	return RUN_TESTS(tests);
}
