/*
 * Driver options of a network endpoint (DriverOpts).
 *
 * The options set the name and the sysctls of the endpoint's interface. Managers validate them for
 * services, and the engine for containers.
 */
#pragma once

#include "base/table/table.h"

#define ENDPOINT_IFNAME "com.docker.network.endpoint.ifname"
#define ENDPOINT_SYSCTLS "com.docker.network.endpoint.sysctls"

/* Validates the options. Returns 0, -EINVAL, or -ENOSYS for an unknown option. */
int endpoint_options_check(const struct strmap *options, struct err *e);
/*
 * Adds the sysctls for interface `ifname` to `ret`, keyed by their paths below /proc/sys/net. On
 * -EINVAL, `ret` keeps the entries that preceded the invalid one.
 */
int endpoint_sysctls_read(const struct strmap *options, const char *ifname, struct strmap *ret,
			  struct err *e);
