/*
 * Parsing of the shoal.publish.proxy label. See proxy.h.
 */
#include "model/host/proxy.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits/network/network.h"
#include "base/mem.h"
#include "model/value/labels.h"

static int proxy_list_read(const char *text, struct proxy_ports *ports, struct err *e)
{
	char *end;

	for (const char *at = text;; at = end + 1) {
		long port = strtol(at, &end, 10);

		if (port < 1 || port > UINT16_MAX || (*end && *end != ','))
			return err_set(e, -EINVAL,
				       "the label " PROXY_LABEL
				       " must be true, false, or a list of container ports like "
				       "80,443: \"%.60s\"",
				       text);
		if (port == PROXY_RELAY_PORT)
			return err_set(e, -EINVAL,
				       "the label " PROXY_LABEL
				       " lists port %d, which is reserved for the relay: make the "
				       "application listen on another port",
				       PROXY_RELAY_PORT);
		if (ports->n == LIMIT_PROXY_PORTS)
			return err_set(e, -EINVAL,
				       "the label " PROXY_LABEL
				       " has more than %d ports: use true to select all",
				       LIMIT_PROXY_PORTS);
		ports->v[ports->n++] = (uint16_t)port;
		if (!*end)
			return 0;
	}
}

int proxy_label_read(const struct strmap *labels, struct proxy_ports *ret, struct err *e)
{
	const char *text = strmap_get(labels, PROXY_LABEL);
	struct proxy_ports ports = {.wanted = text && strcmp(text, "false") != 0};

	if (ports.wanted && strcmp(text, "true") != 0 && proxy_list_read(text, &ports, e) < 0)
		return -EINVAL;
	*ret = ports;
	return 0;
}

int proxy_label_check(const struct strmap *labels, struct err *e)
{
	return proxy_label_read(labels, &(struct proxy_ports){0}, e);
}

int container_proxy_read(const struct container_config *config, const struct host_config *host,
			 struct proxy_ports *ret, struct err *e)
{
	const char *mode = str_or_empty(host->network_mode);
	struct proxy_ports ports;

	if (proxy_label_read(&config->labels, &ports, e) < 0)
		return -EINVAL;
	if (ports.wanted && (strcmp(mode, "host") == 0 || strncmp(mode, "container:", 10) == 0))
		return err_set(e, -EINVAL,
			       "the label " PROXY_LABEL
			       " cannot be used with network mode %.80s: remove the label, or give "
			       "the container its own network",
			       mode);
	*ret = ports;
	return 0;
}
