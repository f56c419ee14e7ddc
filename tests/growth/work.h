/*
 * Counts the work that a piece of code does, so that a test can compare two sizes without a timer.
 *
 * The test program runs under Valgrind's callgrind, which counts the instructions and system
 * calls of all threads, including those in libraries. The counts do not depend on the machine's
 * load. Work inside the kernel and in child processes is not counted.
 *
 *	static struct work create_among(size_t n)
 *	{
 *		... set up n objects ...
 *		work_begin();
 *		... create one more ...
 *		return work_end();
 *	}
 *
 *	assert_work_constant(create_among(100), create_among(1000));
 */
#pragma once

#include "unit/test.h"

#define WORK_GROWTH 10 /* The larger size is this many times the smaller one. */

/* These allow for trees, whose depth grows with the logarithm of the size, and for sorting. */
#define WORK_CONSTANT_PERCENT 130
#define WORK_LINEAR_PERCENT (WORK_GROWTH * 150)

struct work {
	uint64_t instructions;
	uint64_t syscalls;
	unsigned profile; /* the number of callgrind's file, which a failure names */
};

void work_begin(void);
struct work work_end(void);
/* Adds the totals of a profile that callgrind has written for another process. */
void work_add_profile(struct work *work, const char *path);

/* Prints both counts, and returns false if `large` is more than `percent` of `small`. */
bool work_within(struct work small, struct work large, unsigned percent);

/* `small` is evaluated first. */
#define assert_work_within(small, large, percent)                  \
	do {                                                       \
		struct work small_ = (small);                      \
		struct work large_ = (large);                      \
		if (!work_within(small_, large_, percent))         \
			fail_msg("%s does too much work", #large); \
	} while (0)

#define assert_work_constant(small, large) assert_work_within(small, large, WORK_CONSTANT_PERCENT)
#define assert_work_linear(small, large) assert_work_within(small, large, WORK_LINEAR_PERCENT)

/*
 * Returns in the process that runs under callgrind; the original process exits with its status.
 * Call it first in main(). In a build with sanitizers it does nothing, and all comparisons succeed.
 */
void work_run_counted(char **argv);
