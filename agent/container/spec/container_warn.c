/*
 * Warnings about a new container's settings. See container_warn.h.
 */
#include "agent/container/spec/container_warn.h"

#include <string.h>

#include "agent/container/spec/container_check.h"
#include "model/host/exec.h"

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
	const char *cgroupns = str_or_empty(h->cgroupns_mode),
		   *network = str_or_empty(h->network_mode);
	struct security security;
	uint32_t rows, cols;
	const struct {
		bool applies;
		const char *text;
	} all[] = {
		{h->cpu_count || h->cpu_percent || h->io_max_iops || h->io_max_bandwidth,
		 "CpuCount, CpuPercent, IOMaximumIOps and IOMaximumBandwidth are discarded: they "
		 "apply only to Windows"},
		{strcmp(network, "host") == 0 && h->port_bindings.n,
		 "Published ports are discarded when using host network mode"},
		{strncmp(network, "container:", strlen("container:")) == 0 && c->exposed_ports.n,
		 "Config.ExposedPorts has no effect in another container's network: expose the "
		 "ports there"},
		{has_unnamed_variable(&c->env),
		 "Config.Env has an invalid environment variable without a name: use NAME=VALUE"},
		{*cgroupns && strcmp(cgroupns, "host") != 0 && strcmp(cgroupns, "private") != 0,
		 "HostConfig.CgroupnsMode is neither host nor private, and counts as private"},
		{h->cpu_shares == 1 || h->cpu_shares > 262144,
		 "HostConfig.CpuShares is limited to the range from 2 to 262144"},
		{h->memory_reservation > 0 && h->memory_reservation < CONTAINER_MEMORY_MIN,
		 "HostConfig.MemoryReservation is less than 6MB: check its unit"},
		{h->memory_swappiness &&
			 (*h->memory_swappiness < -1 || *h->memory_swappiness > 100),
		 "HostConfig.MemorySwappiness is outside the range from 0 to 100"},
		{strmap_get(&h->annotations, "") != NULL,
		 "HostConfig.Annotations has an empty key, which other runtimes refuse"},
		{console_size_read(h->console_size, &rows, &cols, NULL) < 0,
		 "HostConfig.ConsoleSize is discarded: use [rows, columns]"},
		{security_read(h, &security, NULL) == 0 && security.misspelled,
		 "HostConfig.SecurityOpt no-new-privileges is neither true nor false, and counts "
		 "as true"},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (all[i].applies)
			strs_add(warnings, all[i].text);
}
