/*
 * Confining a program that only transforms its standard input into its standard output.
 */
#pragma once

#include <stddef.h>

/*
 * Drops all privileges, limits the address space (unless 0) and the CPU time, and denies every
 * system call except those that read descriptor 0, write descriptor 1, manage memory or exit.
 * Returns 0, or -errno, after which the caller must exit.
 */
int seccomp_confine(size_t memory_bytes, unsigned cpu_seconds);
