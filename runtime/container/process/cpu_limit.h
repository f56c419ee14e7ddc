/*
 * Running a function in a child process with a CPU time limit.
 *
 * This contains library calls that may never return on untrusted input. seccomp_filter.c uses it.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

/*
 * Runs in the forked child and appends its result to `ret`. It may allocate memory, but must not
 * take a lock that another thread could have held at the fork.
 */
typedef int cpu_limit_cb(const void *arg, struct buf *ret, struct err *e);

/*
 * Calls `work` in a child process and returns its result, or -ETIME once it has used `seconds` of
 * CPU time. Wall-clock time is not limited, so a busy host causes no timeout.
 */
int cpu_limit_run(cpu_limit_cb *work, const void *arg, unsigned int seconds, struct buf *ret,
		  struct err *e);
