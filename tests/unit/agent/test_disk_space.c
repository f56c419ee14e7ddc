/*
 * Tests for the admission of pulls that found no room before (agent/engine/engine_disk.h).
 */
#include "unit/test.h"

#include "agent/image/disk_impl.h"
#include "base/limits/disk.h"
#include "base/mem.h"
#include "base/timers.h"

/* The engine has no file system, so there never is more room than before. */
static struct engine *engine_without_disk(void)
{
	struct engine *e = xcalloc(1, sizeof *e);

	e->lock = -1;
	e->config.data_root = "/data";
	e->disk = disk_new(e);
	return e;
}

static int admit(struct engine *e, const char *image)
{
	return engine_disk_admit(e, image, &(struct disk_space){0}, &ERR_INIT);
}

static void the_oldest_failure_is_forgotten_first(void **state)
{
	auto_free struct engine *e = engine_without_disk();

	for (int i = 0; i <= LIMIT_DISK_FAILED_PULLS; i++) {
		auto_free char *image = xasprintf("image:%d", i);

		assert_int_equal(admit(e, image), 0);
		engine_disk_pull_failed(e, image, &(struct disk_space){0}, 0);
		assert_int_equal(admit(e, image), -ENOSPC);
	}
	assert_int_equal(admit(e, "image:0"), 0);
	assert_int_equal(admit(e, "image:1"), -ENOSPC);
	engine_disk_pull_succeeded(e, "image:1");
	assert_int_equal(admit(e, "image:1"), 0);
	disk_free(e->disk);
}

static void the_pause_is_limited(void **state)
{
	auto_free struct engine *e = engine_without_disk();
	struct err why = ERR_INIT;

	assert_ok(timers_configure("disk-check=24h", &why), &why);
	engine_disk_pull_failed(e, "image", &(struct disk_space){0}, 0);
	assert_ok(timers_configure(NULL, &why), &why);
	assert_int_equal(engine_disk_admit(e, "image", &(struct disk_space){0}, &why), -ENOSPC);
	assert_in_range(strtol(strstr(why.msg, "again in ") + strlen("again in "), NULL, 10), 1,
			LIMIT_DISK_RETRY_MS / 1000);
	disk_free(e->disk);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_oldest_failure_is_forgotten_first),
		TEST(the_pause_is_limited),
	};

	return RUN_TESTS(tests);
}
