/*
 * Log drivers.
 *
 * A log driver determines where a container's output goes. The engine, the managers' validation,
 * the scheduler, `info` and node descriptions all use the one table that is declared here. A
 * forwarding driver sends messages to a receiver, and keeps a local copy, the cache, for `logs`.
 *
 * To add a forwarding driver:
 * 1. Add a value to enum log_kind and a row to log_drivers[] in log_driver.c. Older nodes do not
 *    advertise the driver, so they get no tasks that need it.
 * 2. Add its options to the table in log_options.c, and its defaults to options_init() there.
 * 3. If it needs new settings, add them to struct log_options and struct shim_forward_config
 *    (runtime/container/shim/shim_config.h), and copy them in agent/container/logs/container_log.c.
 * 4. Define a struct log_sink in a new file in runtime/logging, and list it in forwarder.c there.
 *    Queueing, reconnecting, TLS and the cache need no further code.
 * 5. Add cases to tests/unit/model/test_log_driver.c and tests/host/test_log_drivers.py, and the
 *    options to docs/reference/logs.md.
 */
#pragma once

#include "base/table/table.h"

/* The driver of a host that configures none. It is the first row of the table. */
#define LOG_DRIVER_DEFAULT "json-file"

/* The values are bits, so that an option can name the drivers that take it. */
enum log_kind {
	LOG_KIND_JSON = 1,
	LOG_KIND_NONE = 2,
	LOG_KIND_LOCAL = 4,
	LOG_KIND_JOURNALD = 8,
	LOG_KIND_SYSLOG = 16,
	LOG_KIND_GELF = 32,
	LOG_KIND_FLUENTD = 64,
};

struct log_driver {
	const char *name;
	enum log_kind kind;
	bool file;     /* other programs may read its file, so a container's LogPath names it */
	bool forwards; /* it sends messages to a receiver */
	bool plugin;   /* nodes advertise it as a plugin, and only those that do can run it */
};
/* Ends with a row whose name is NULL. */
extern const struct log_driver log_drivers[];

/* Returns the driver, or NULL if it is unknown. NULL and "" select LOG_DRIVER_DEFAULT. */
const struct log_driver *log_driver_find(const char *name);
/*
 * Validates a driver and its complete options. Returns 0, -ENOSYS for an unknown driver, or
 * -EINVAL. Call it only on the event loop, because it uses base/text/pattern.h.
 */
int log_driver_check(const char *name, const struct strmap *options, struct err *e);
/*
 * Like log_driver_check(), for a service. Each node adds its own defaults, so this validates the
 * options one by one, and accepts those of any driver if `name` is NULL or "".
 */
int log_driver_check_service(const char *name, const struct strmap *options, struct err *e);
