/*
 * Docker's credential helpers: programs docker-credential-NAME that keep logins in a safer place
 * than a file. They are asked by "get", "store" or "erase" and one text.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

/* -ENOENT when it has no such login; what it answers is added to `ret`. */
int helper_request(const char *name, const char *what, const char *input, struct buf *ret,
		   struct err *e);
