/*
 * Docker credential helpers.
 *
 * A helper is an executable named docker-credential-NAME that stores credentials more safely than a
 * plain file. It takes "get", "store" or "erase" as its argument and reads its input from stdin.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

/*
 * Runs the helper `name` with the action `what` and appends its output to `ret`. Returns -ENOENT if
 * it has no such credentials, or -ETIMEDOUT after LIMIT_CREDENTIAL_HELPER_S.
 */
int helper_request(const char *name, const char *what, const char *input, struct buf *ret,
		   struct err *e);
