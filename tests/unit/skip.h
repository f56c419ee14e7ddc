/*
 * Skipping unit tests. A skipped test prints "skipped: REASON", which the test runner reports, and
 * a program in which no test ran exits with EXIT_SKIPPED. Include it through unit/test.h.
 */
#pragma once

#include <linux/capability.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <unistd.h>

#define EXIT_SKIPPED 77 /* SKIP_RETURN_CODE in cmake/shoal.cmake */
#define NEEDS_PRIVILEGES "needs root with full privileges"

__attribute__((unused)) static size_t tests_skipped;

/* Use this instead of cmocka's skip(), which gives no reason. */
#define skip_because(reason)                            \
	do {                                            \
		print_message("skipped: %s\n", reason); \
		tests_skipped++;                        \
		skip();                                 \
	} while (0)

#define skip_unless_privileged()                        \
	do {                                            \
		if (!is_privileged())                   \
			skip_because(NEEDS_PRIVILEGES); \
	} while (0)

/* Returns false for root in an unprivileged container or in a user namespace, too. */
__attribute__((unused)) static bool is_privileged(void)
{
	unsigned long mapped = 0;
	FILE *map;

	if (geteuid() != 0 || prctl(PR_CAPBSET_READ, CAP_SYS_ADMIN) != 1 ||
	    prctl(PR_CAPBSET_READ, CAP_NET_ADMIN) != 1)
		return false;
	map = fopen("/proc/self/uid_map", "re");
	if (!map)
		return true; /* The kernel has no user namespaces. */
	if (fscanf(map, " 0 0 %lu", &mapped) != 1)
		mapped = 0;
	(void)fclose(map);
	return mapped == UINT32_MAX;
}

/* Reports every test as skipped, in cmocka's format. */
__attribute__((unused)) static int tests_skip_all(const struct CMUnitTest *tests, size_t count,
						  const char *reason)
{
	for (size_t i = 0; i < count; i++)
		printf("[ RUN      ] %s\nskipped: %s\n[  SKIPPED ] %s\n", tests[i].name, reason,
		       tests[i].name);
	return EXIT_SKIPPED;
}
