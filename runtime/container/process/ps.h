/*
 * Listing a container's processes with the host's ps.
 *
 * The user chooses the columns, and the output is filtered so that other processes are never shown.
 * shoal-oci calls this directly, and the engine on its thread pool.
 */
#pragma once

#include <stdbool.h>

#include "base/buf.h"
#include "base/err.h"

/*
 * Runs the host's ps without a shell and with a fixed environment, and appends its output to `ret`.
 * `argv` is NULL-terminated and starts with "ps". Returns -EINVAL with the message of ps if it
 * rejects the arguments, -ENOENT if ps is not installed, -ETIMEDOUT or -EMSGSIZE.
 */
int ps_run(char *const *argv, int timeout_ms, struct buf *ret, struct err *e);

#define PS_COLUMNS_MAX 64
/* One line split into columns. The last column holds the rest of the line. */
struct ps_row {
	const char *line; /* as printed by ps */
	size_t len;
	size_t n;
	struct ps_cell {
		const char *p; /* points into the table */
		size_t len;
	} cells[PS_COLUMNS_MAX];
};
/*
 * Calls `row` for the header and then for each line whose PID is in `pids`, an array of pid_t.
 * Thread lines, which show "-" as their PID, belong to the preceding process. Returns -EINVAL if
 * there is no PID column.
 */
int ps_table(const char *table, const struct buf *pids,
	     void (*row)(void *arg, const struct ps_row *r), void *arg, struct err *e);

/*
 * Validates user-supplied arguments for ps and returns 0 or -EINVAL. Renaming another column to PID
 * is rejected, because it could pass off other processes as the container's.
 */
int ps_args_check(const char *args, struct err *e);
