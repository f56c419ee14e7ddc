/*
 * The driver options of an endpoint (DriverOpts): the name of its interface, and that interface's
 * sysctls. The managers judge those of services with it, and the engine those of containers.
 */
#pragma once

#include "base/table/table.h"

#define ENDPOINT_IFNAME "com.docker.network.endpoint.ifname"
#define ENDPOINT_SYSCTLS "com.docker.network.endpoint.sysctls"

/* -EINVAL, or -ENOSYS for an option that is not known. */
int endpoint_options_check(const struct strmap *options, struct err *e);
/*
 * Adds the sysctls for the interface `ifname` to `ret`, by their paths below /proc/sys/net. After
 * -EINVAL it has those that came before the bad one.
 */
int endpoint_sysctls_read(const struct strmap *options, const char *ifname, struct strmap *ret,
			  struct err *e);
