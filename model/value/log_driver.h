/*
 * Log drivers.
 *
 * A log driver determines where a container's output goes. The engine, the managers' validation,
 * the scheduler, `info` and node descriptions all use the one table that is declared here.
 *
 * To add a log driver:
 * 1. Add a row to log_drivers[] in log_driver.c, with a function that validates its options. Older
 *    nodes do not advertise the driver, so they get no tasks that need it.
 * 2. Configure the shim for it in set_shim() (agent/container/spec/container_spec.c), and implement
 *    it in runtime/container/shim/.
 * 3. If `logs` should work with it, add a reader to agent/container/container_logs.c.
 * 4. Add cases to tests/unit/model/test_log_driver.c and to LogDriver in
 *    tests/host/test_service_fields.py.
 */
#pragma once

#include "base/table/table.h"

/* The driver for containers that specify none. It is the first row of the table. */
#define LOG_DRIVER_DEFAULT "json-file"

struct log_driver {
	const char *name;
	bool file;   /* the shim writes the output to a file, which `logs` reads */
	bool plugin; /* nodes advertise it as a plugin, and only those that do can run it */
	/* Returns 0, or -EINVAL for an unknown option or an invalid value. */
	int (*check)(const struct strmap *options, struct err *e);
};
/* Ends with a row whose name is NULL. */
extern const struct log_driver log_drivers[];

/* Returns the driver, or NULL if it is unknown. NULL and "" select the default. */
const struct log_driver *log_driver_find(const char *name);
/* Validates a driver and its options. Returns 0, -ENOSYS for an unknown driver, or -EINVAL. */
int log_driver_check(const char *name, const struct strmap *options, struct err *e);

struct log_options {
	int64_t max_size; /* in bytes; 0 disables rotation */
	int64_t max_file;
	bool compress; /* accepted, but files are not compressed */
};
/*
 * Parses the options of drivers that write a file. Returns 0 or -EINVAL. The engine handles the
 * options tag, labels and env (agent/container/spec/log_attributes.h).
 */
int log_options_read(const struct strmap *options, struct log_options *ret, struct err *e);
