/*
 * The network mode "container:NAME". See network_shared.h.
 */
#include "agent/network/endpoint/network_shared.h"

#include <fcntl.h>
#include <string.h>

#include "agent/network/endpoint/container.h"
#include "agent/network/state/sandbox.h"

#define MODE_SHARED "container:"

const char *network_container_owner(const struct container *c)
{
	const char *mode = str_or_empty(c->host.network_mode);

	return strncmp(mode, MODE_SHARED, strlen(MODE_SHARED)) == 0 ? mode + strlen(MODE_SHARED)
								    : NULL;
}

/* `owner` is NULL if it does not exist yet. */
static int shared_conflicts(const struct container *c, const struct container *owner, struct err *e)
{
	const struct host_config *h = &c->host;
	const char *hostname = c->config.hostname;
	const struct {
		bool requested;
		const char *what;
	} all[] = {
		{strncmp(hostname, c->id, 12) != 0 &&
			 (!owner || strcmp(hostname, owner->config.hostname) != 0),
		 "hostname"},
		{h->links.n, "links"},
		{h->dns.n || h->dns_search.n || h->dns_options.n, "dns"},
		{h->extra_hosts.n, "custom host-to-IP mapping"},
		{str_is_set(c->config.mac_address), "mac-address"},
		{h->port_bindings.n || h->publish_all, "port publishing"},
		{c->networks.endpoints.n >
			 (MAP_GET(&c->networks.endpoints, h->network_mode) ? 1u : 0u),
		 "other networks"},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (all[i].requested)
			return err_set(e, -EINVAL,
				       "conflicting options: %s and the container type "
				       "network mode: set that on container %s",
				       all[i].what,
				       owner ? owner->name : network_container_owner(c));
	return 0;
}

int shared_owner_find(struct engine *engine, const char *ref, struct container **ret, struct err *e)
{
	struct container *owner = NULL;

	/* The named container may itself share a network, but its owner cannot. */
	for (int steps = 0; ref; ref = network_container_owner(owner))
		if (++steps > 2 || engine_container_find(engine, ref, &owner, NULL) < 0)
			return err_set(
				e, -ESRCH,
				"cannot join the network of a container: No such container: %.255s",
				ref);
	*ret = owner;
	return 0;
}

static void shared_adopt(struct container *c, const struct container *owner)
{
	free(c->host.network_mode);
	c->host.network_mode = xasprintf(MODE_SHARED "%s", owner->id);
	str_set(&c->config.hostname, owner->config.hostname);
	str_set(&c->config.domainname, owner->config.domainname);
	str_set(&c->hostname_path, owner->hostname_path);
	str_set(&c->hosts_path, owner->hosts_path);
	str_set(&c->resolv_path, owner->resolv_path);
}

int shared_resolve(struct networks *nets, struct container *c, struct err *e)
{
	const char *ref = network_container_owner(c);
	struct container *owner = NULL;
	int rc;

	if (!str_is_set(ref))
		return err_set(e, -EINVAL,
			       "invalid network mode: use container:NAME or container:ID");
	if (strcmp(ref, str_or_empty(c->name)) == 0)
		return err_set(
			e, -EINVAL,
			"container %s cannot join own network namespace: name another container",
			ref);
	(void)shared_owner_find(nets->engine, ref, &owner, NULL);
	rc = shared_conflicts(c, owner, e);
	if (rc < 0)
		return rc;
	table_done(&networking_config_table, &c->networks);
	if (owner)
		shared_adopt(c, owner);
	return 0;
}

int network_container_join(struct engine *engine, struct container *c, struct err *err)
{
	struct container *owner = NULL;
	int rc = shared_owner_find(engine, network_container_owner(c), &owner, err);

	if (owner)
		shared_adopt(c, owner);
	return rc;
}

int network_container_namespace(struct engine *engine, const struct container *c, struct err *err)
{
	const struct networks *nets = engine_networks_of(engine);
	const struct net_sandbox *sandbox = sandbox_find(nets, c->id);
	bool of_host = strcmp(str_or_empty(c->host.network_mode), "host") == 0;
	int fd;

	if (!of_host && (!sandbox || sandbox->netns < 0))
		return err_set(err, -ESRCH, "container %s has no network namespace", c->name);
	fd = fcntl(of_host ? nets->host.netns_fd : sandbox->netns, F_DUPFD_CLOEXEC, 0);
	return fd < 0 ? err_sys(err, "cannot open the network namespace of container %s", c->name)
		      : fd;
}
