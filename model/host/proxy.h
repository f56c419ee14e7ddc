/*
 * The label by which a container asks for the PROXY protocol. It is the container's and not its
 * service's, because the program has to expect the header: a change replaces the tasks. Pure.
 */
#pragma once

#include "base/limits/network.h"
#include "model/host/container.h"

#define PROXY_LABEL "shoal.publish.proxy" /* "true", "false" or "PORT,…" */
#define PROXY_RELAY_PORT                                                        \
	64999 /* in the container; above those that the kernel gives to clients \
	       */

struct proxy_ports {
	bool wanted;
	uint16_t v[LIMIT_PROXY_PORTS];
	size_t n; /* 0: all */
};

/* -EINVAL with a sentence. */
int proxy_label_read(const struct strmap *labels, struct proxy_ports *ret, struct err *e);
/* The same of a container, which needs a network of its own for it. */
int container_proxy_read(const struct container_config *config, const struct host_config *host,
			 struct proxy_ports *ret, struct err *e);
