/*
 * Tests of loading a node's swarm state on a read-only disk, and of who may report its removal.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "node/swarm_generation.h"
#include "node/swarm_impl.h"

static bool read_only;

/* The kernel reports EROFS before it looks up the name. */
int unlinkat(int fd, const char *name, int flags)
{
	if (!read_only)
		return (int)syscall(SYS_unlinkat, fd, name, flags);
	errno = EROFS;
	return -1;
}

static void leftovers_on_a_read_only_disk_are_not_damage(void **state)
{
	char top[] = "/tmp/shoal-state-XXXXXX";
	auto_free char *dir = xasprintf("%s/swarm", mkdtemp(top));
	auto_free char *gone = xasprintf("%s.gone", dir);
	const struct swarm_wrap wrap = {0};
	struct swarm_state loaded = {0};
	struct err e = ERR_INIT;

	read_only = true;
	assert_int_equal(swarm_state_load(dir, &wrap, &loaded, &e), -ENOENT);
	assert_int_equal(mkdir(gone, 0700), 0);
	assert_int_equal(swarm_state_load(dir, &wrap, &loaded, &e), -ENOENT);
	assert_int_equal(access(gone, F_OK), 0);
	read_only = false;
	assert_int_equal(swarm_state_load(dir, &wrap, &loaded, &e), -ENOENT);
	assert_int_equal(access(gone, F_OK), -1);
	assert_ok(dir_remove(AT_FDCWD, top, &e), &e);
}

static void after_a_recovery_only_its_managers_can_report_a_removal(void **state)
{
	char known[] = "known", old[] = "old";
	struct session_manager manager = {.node = known};
	auto_free struct swarm *s = xcalloc(1, sizeof *s);

	s->state.managers.v = &manager;
	s->state.managers.n = 1;
	assert_true(swarm_removal_is_binding(s, &(struct survey_response){.node = old}));
	s->state.generation.number = 1;
	assert_true(swarm_removal_is_binding(s, &(struct survey_response){.node = known}));
	assert_false(swarm_removal_is_binding(s, &(struct survey_response){.node = old}));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(leftovers_on_a_read_only_disk_are_not_damage),
		TEST(after_a_recovery_only_its_managers_can_report_a_removal),
	};

	return RUN_TESTS(tests);
}
