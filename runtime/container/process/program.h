/*
 * Running one of the host's programs, such as an OCI runtime or apparmor_parser.
 *
 * These functions block, and are safe in a process with several threads.
 */
#pragma once

#include "base/err.h"

/*
 * Returns the path of an executable file, or NULL if there is none. A name without a slash is
 * looked up in $PATH and then in the standard directories. The caller frees the result.
 */
char *program_find(const char *name);
/*
 * Runs the program at argv[0] with only PATH in its environment, and returns its exit status. A
 * negative entry of `stdio` selects /dev/null. After LIMIT_RUNTIME_CALL_MS, it kills the program's
 * process group and returns -ETIMEDOUT.
 */
int program_run(char *const *argv, const int stdio[3], struct err *e);
