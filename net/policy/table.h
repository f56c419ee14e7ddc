/*
 * The nftables table that network policies use in a namespace.
 *
 * It is never in the host's namespace, so a reload of the host's firewall does not affect it.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

#define POLICY_TABLE "shoal_policy"

/* Returns 1 if the namespace has the table, 0 if not, or -errno. It starts no program. */
int net_policy_table_exists(int netns_fd, struct err *e);
/* Runs a script that replaces the table's rules. An empty script removes the table. */
int net_policy_table_write(int netns_fd, const struct buf *script, struct err *e);
/* Reads the packets of the counters in the NULL-terminated list `names`. Returns 0 or -errno. */
int net_policy_counters_read(const char *netns_path, const char *const *names, uint64_t *ret);
