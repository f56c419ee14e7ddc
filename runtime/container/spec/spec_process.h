/*
 * The `process` object as a document of its own, as `exec --process` of an OCI runtime reads it.
 */
#pragma once

#include "runtime/container/spec/spec.h"

/* Appends the process as JSON. Returns 0, or -EMSGSIZE if it exceeds the limit of `ret`. */
int spec_process_write(const struct spec_process *p, struct buf *ret);
