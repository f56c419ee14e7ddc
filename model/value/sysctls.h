/*
 * The sysctls of a container that affect its networks.
 */
#pragma once

#include <string.h>

#include "base/table/table.h"

#define SYSCTL_IPV6_OFF "net.ipv6.conf.all.disable_ipv6"

/* Returns whether a container with these sysctls gets no IPv6 address in any network. */
static inline bool sysctls_disable_ipv6(const struct strmap *sysctls)
{
	const char *value = strmap_get(sysctls, SYSCTL_IPV6_OFF);

	return value && strcmp(value, "0") != 0;
}
