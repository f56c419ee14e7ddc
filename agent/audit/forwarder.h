/*
 * The daemon's end of the shoal-log process that delivers the audit stream.
 *
 * The daemon takes the shim's part in runtime/container/shim/log_helper.h. The process is started
 * on demand, and again if it exits.
 */
#pragma once

#include "base/table/table.h"

struct audit_forwarder;

/* Validates --audit-log-driver and --audit-log-opt. Returns 0 or -EINVAL. */
int audit_forwarder_check(const char *driver, const struct strs *options, struct err *e);
/* The settings must be valid. shoal-log is in the directory of `shim`. */
struct audit_forwarder *audit_forwarder_new(const char *driver, const struct strs *options,
					    const char *shim, const char *exec_root);

/* The members of struct audit_sink (api/audit/audit.h). */
size_t audit_forwarder_send(void *forwarder, const char *lines);
bool audit_forwarder_poll(void *forwarder, uint64_t *ret_settled, uint64_t *ret_dropped,
			  struct err *ret_failure);
void audit_forwarder_close(void *forwarder);
