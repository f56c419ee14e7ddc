/*
 * Warnings about a new container's settings. See container_warn.h.
 */
#include "agent/container/spec/container_warn.h"

#include <string.h>

#include "agent/container/spec/container_check.h"

static bool has_unnamed_variable(const struct strs *env)
{
	STRS_EACH (entry, env)
		if (strcspn(entry, "=") == 0)
			return true;
	return false;
}

void container_warn(const struct container_config *c, const struct host_config *h,
		    struct strs *warnings)
{
	const char *network = str_or_empty(h->network_mode);
	const struct {
		bool applies;
		const char *text;
	} all[] = {
		{h->cpu_count || h->cpu_percent,
		 "CpuCount and CpuPercent are discarded: they apply only to Windows"},
		{strcmp(network, "host") == 0 && h->port_bindings.n,
		 "Published ports are discarded when using host network mode"},
		{strncmp(network, "container:", strlen("container:")) == 0 && c->exposed_ports.n,
		 "Config.ExposedPorts has no effect in another container's network: expose the "
		 "ports there"},
		{has_unnamed_variable(&c->env),
		 "Config.Env has an invalid environment variable without a name: use NAME=VALUE"},
		{h->cpu_shares == 1 || h->cpu_shares > 262144,
		 "HostConfig.CpuShares is limited to the range from 2 to 262144"},
		{h->memory_reservation > 0 && h->memory_reservation < CONTAINER_MEMORY_MIN,
		 "HostConfig.MemoryReservation is less than 6MB: check its unit"},
		{strmap_get(&h->annotations, "") != NULL,
		 "HostConfig.Annotations has an empty key, which other runtimes refuse"},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (all[i].applies)
			strs_add(warnings, all[i].text);
}
