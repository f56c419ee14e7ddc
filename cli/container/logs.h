/*
 * Query parameters shared by the `logs` commands of containers, services and tasks.
 */
#pragma once

#include "base/buf.h"
#include "cli/cli.h"

/* Appends --follow, --timestamps, --tail, --since and --until. Returns -EINVAL for a bad time. */
int logs_query(struct buf *path, const struct flags *f, struct err *e);
