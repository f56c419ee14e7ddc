/*
 * Call stacks of traced processes, in a form that does not depend on load addresses.
 */
#pragma once

#include <sys/types.h>

#define STACK_TEXT_MAX 256

/* Unwinds the threads of one process, until that executes another program. */
struct unwinder;

/* `program` is the inode of the process's executable. */
struct unwinder *unwinder_new(pid_t pid, ino_t program);
void unwinder_free(struct unwinder *u);

/*
 * Describes the stack of a stopped thread as "LIBRARY,OFFSET,OFFSET...". LIBRARY is the innermost
 * shared library other than libc through which the program made the call, or "-". The offsets are
 * those of the innermost calls in the program itself, without the repetitions of a recursion.
 */
void unwinder_describe(struct unwinder *u, pid_t tid, char ret[STACK_TEXT_MAX]);
