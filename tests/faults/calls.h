/*
 * The system calls that can fail on a working host, each with a realistic errno.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct failure {
	int error;   /* 0 if the call cannot fail with these arguments */
	bool writes; /* the call changes state outside its process */
};

/* Returns the name of a system call, or NULL if it is never made to fail. */
const char *call_name(uint64_t number);

/* Returns how a call that has a name fails when thread `tid` makes it with these arguments. */
struct failure call_failure(pid_t tid, uint64_t number, const uint64_t args[6]);
