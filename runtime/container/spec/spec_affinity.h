/*
 * CPU lists of execCPUAffinity.
 *
 * This is a separate header because libc's sched.h, which defines cpu_set_t, conflicts with the
 * kernel headers that spec_attrs.c includes.
 */
#pragma once

#include <sched.h>

/* Parses a list such as "0-2,7". Returns -EINVAL if it is malformed or empty. */
int spec_affinity_read(const char *text, cpu_set_t *ret);
