/*
 * The startup of shoal-unpack, which tests also use with tasks of their own.
 */
#pragma once

#include "runtime/image/unpack/serve.h"

/*
 * Confines the process for the task that argv[1] names, serves the daemon, and exits. `tasks` ends
 * with NULL, and `decode` is the function for DECODER_TASK.
 */
_Noreturn void unpack_main(int argc, char **argv, const struct unpack_task *const *tasks,
			   void (*decode)(struct unpack_memory *memory));
