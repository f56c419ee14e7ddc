/*
 * The log drivers: where a container's output goes. One table for all who ask: the engine, the
 * managers that check services, the scheduler, and what `info` and nodes say of themselves. Pure.
 *
 * To add a log driver:
 *
 * 1. Add a row to log_drivers[] in log_driver.c, with a function that checks its options. Requests
 *    for containers and services, the scheduler, `info` and the nodes' descriptions then know it.
 *    Nodes of an older version do not name it, so they get no task that needs it.
 * 2. Say what the shim does with the output: set_shim() in agent/container/spec/container_spec.c writes
 *    it down, runtime/container/shim/ carries it out.
 * 3. If `logs` is to work with it, teach agent/container/container_logs.c to read what it keeps.
 * 4. Add cases to tests/unit/model/test_log_driver.c and to LogDriver in
 *    tests/host/test_service_fields.py.
 */
#pragma once

#include "base/table/table.h"

/* What containers have that name none; the first row of the table. */
#define LOG_DRIVER_DEFAULT "json-file"

struct log_driver {
	const char *name;
	bool file; /* the shim keeps the output in a file of the container's, which `logs` reads */
	bool plugin; /* nodes name it among their plugins, and only those that do can run it */
	/* 0, or -EINVAL for what is no option of it or makes no sense. */
	int (*check)(const struct strmap *options, struct err *e);
};
/* Ends with a row without a name. */
extern const struct log_driver log_drivers[];

/* The default's for NULL and ""; NULL for a driver that this version does not have. */
const struct log_driver *log_driver_find(const char *name);
/* Whether containers may ask for it with these options: 0, -ENOSYS, or -EINVAL. */
int log_driver_check(const char *name, const struct strmap *options, struct err *e);

struct log_options {
	int64_t max_size; /* bytes, 0: never rotated */
	int64_t max_file;
	bool compress; /* was asked for; files stay as they are */
};
/*
 * The options of drivers that keep a file. -EINVAL for what is no option of them or makes no sense.
 * What tag, labels and env add to lines is the engine's part (agent/container/spec/log_attributes.h).
 */
int log_options_read(const struct strmap *options, struct log_options *ret, struct err *e);
