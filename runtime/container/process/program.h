/*
 * Running one of the host's programs, such as an OCI runtime or apparmor_parser.
 */
#pragma once

#include "base/err.h"

/*
 * Runs the program at argv[0] with only PATH in its environment, and returns its exit status. An
 * entry of -1 in `stdio` selects /dev/null. After LIMIT_RUNTIME_CALL_MS, it kills the program's
 * process group and returns -ETIMEDOUT.
 */
int program_run(char *const *argv, const int stdio[3], struct err *e);
