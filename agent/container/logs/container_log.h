/*
 * A container's log driver, as the engine sees it.
 *
 * The shim does the logging. The engine tells it how, knows where the log file is, and reports the
 * shim's failures.
 */
#pragma once

#include "agent/container/state/container_live.h"
#include "runtime/container/shim/shim_client.h"
#include "runtime/container/shim/shim_config.h"

struct log_options;

/* Copies a forwarding driver's options into the settings of shoal-log. */
void log_forward_configure(const struct log_options *o, struct shim_forward_config *f);
/* Returns the path of the file that `logs` reads, or NULL if there is none. The caller frees it. */
char *container_log_path(const struct engine *engine, const struct container *c);
/*
 * Fills in the shim's log settings. `attributes` is from log_attributes_make(). Returns 0, -EINVAL
 * or -ENOSYS. It may be called on any thread.
 */
int container_log_configure(const struct engine *engine, const struct container *c,
			    const char *attributes, struct shim_log_config *ret, struct err *err);
/* Logs a driver's failure, and emits an event if `dropped` messages were lost in this run. */
void container_log_report(struct container_live *l, uint64_t dropped, const char *reason);
/* Does the same for a container that has exited while the daemon was down. */
void container_log_report_exit(struct container_live *l, const struct shim_exit *exit);

/* ---- log_usage.c ---- */

/*
 * Returns the length of a log file's name without the suffix from a rotation, or 0 if
 * container_log_path() returns no such name.
 */
size_t log_file_base_len(const char *name);

/* ---- container_logs.c ---- */

void logs_ended(struct container_live *l);
void logs_detach_all(struct container_live *l); /* on removal */
void logs_close_all(struct container_live *l);  /* at shutdown */
