/*
 * The first include of every unit test: cmocka, the headers it needs, and the test runner.
 */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "unit/skip.h"

/* Sanitizers slow a test down tenfold or more, so sanitized builds do not check timing. */
#ifdef __SANITIZE_ADDRESS__
#define SANITIZED true
#else
#define SANITIZED false
#endif

#define TESTS_MAX 256 /* in one program */

#define TEST(fn) cmocka_unit_test(fn)
#define TESTS_COUNT(tests) (sizeof(tests) / sizeof((tests)[0]))

/* Each of these returns the exit status for main(): EXIT_SKIPPED if no test ran. */
#define RUN_TESTS_WITH(tests, setup, teardown) tests_run(tests, TESTS_COUNT(tests), setup, teardown)
#define RUN_TESTS(tests) RUN_TESTS_WITH(tests, NULL, NULL)
#define SKIP_TESTS(tests, reason) tests_skip_all(tests, TESTS_COUNT(tests), reason)

/* Fails the test if `rc` is negative, and prints the error message. */
#define assert_ok(rc, e)                                            \
	do {                                                        \
		int rc_ = (rc);                                     \
		if (rc_ < 0)                                        \
			fail_msg("%s: %d: %s", #rc, rc_, (e)->msg); \
	} while (0)

#define assert_contains(text, part)                                                     \
	do {                                                                            \
		const char *text_ = (text);                                             \
		if (!text_ || !strstr(text_, part))                                     \
			fail_msg("\"%s\" is not in: %s", part, text_ ? text_ : "NULL"); \
	} while (0)

/* SHOAL_TEST_NAME=NAME runs a single test. SHOAL_TEST_REVERSE=1 reverses the order. */
__attribute__((unused)) static int tests_run(const struct CMUnitTest *tests, size_t count,
					     CMFixtureFunction setup, CMFixtureFunction teardown)
{
	const char *only = getenv("SHOAL_TEST_NAME");
	bool reverse = getenv("SHOAL_TEST_REVERSE") != NULL;
	static struct CMUnitTest chosen[TESTS_MAX];
	size_t n = 0;

	if (count > TESTS_MAX) {
		(void)fprintf(stderr, "more than %d tests in one program; split it\n", TESTS_MAX);
		return EXIT_FAILURE;
	}
	for (size_t i = 0; i < count; i++) {
		const struct CMUnitTest *test = &tests[reverse ? count - 1 - i : i];

		if (!only || strcmp(only, test->name) == 0)
			chosen[n++] = *test;
	}
	if (_cmocka_run_group_tests("tests", chosen, n, setup, teardown) != 0)
		return EXIT_FAILURE;
	return tests_skipped == n ? EXIT_SKIPPED : EXIT_SUCCESS;
}
