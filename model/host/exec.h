/*
 * The body of POST /containers/{id}/exec.
 *
 * It describes an additional process in a running container, with the names of Engine API 1.51. It
 * never enters the swarm's store.
 */
#pragma once

#include "base/table/table.h"

struct exec_config {
	char *user; /* "" or NULL means the container's user */
	bool privileged;
	bool tty;
	char *console_size; /* JSON: [rows, columns], or null */
	bool attach_stdin, attach_stdout, attach_stderr;
	char *detach_keys;
	struct strs env; /* added to the container's environment, overriding it */
	char *working_dir;
	struct strs cmd;
};
extern const struct table exec_config_table;

/* Parses ConsoleSize, [rows, columns]. NULL and "null" give 0 for both. Returns 0 or -EINVAL. */
int console_size_read(const char *json, uint32_t *ret_rows, uint32_t *ret_cols, struct err *e);
