/*
 * The clock of deadlines that must also pass while the host is suspended.
 */
#pragma once

#include <stdint.h>
#include <time.h>

static inline uint64_t clock_boot_ms(void)
{
	struct timespec t;

	(void)clock_gettime(CLOCK_BOOTTIME, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}
