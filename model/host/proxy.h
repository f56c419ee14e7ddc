/*
 * The label that enables the PROXY protocol for a container.
 *
 * It is a container label, not a service label, because the application must expect the header.
 * Changing it therefore replaces the tasks.
 */
#pragma once

#include "base/limits/network/network.h"
#include "model/host/container.h"

/* The relay's port in the container. It is above the kernel's ephemeral port range. */
#define PROXY_RELAY_PORT 64999

struct proxy_ports {
	bool wanted;
	uint16_t v[LIMIT_PROXY_PORTS];
	size_t n; /* 0 means all ports */
};

/* Parses the label. Returns 0 or -EINVAL. */
int proxy_label_read(const struct strmap *labels, struct proxy_ports *ret, struct err *e);
/* Parses a container's label, which also requires the container to have its own network stack. */
int container_proxy_read(const struct container_config *config, const struct host_config *host,
			 struct proxy_ports *ret, struct err *e);
