/*
 * Warns about published ports. See control_ports.h.
 */
#include "manager/control/control_ports.h"

#include "base/mem.h"
#include "manager/access/access.h"
#include "model/value/labels.h"
#include "model/wire/frontend.h"
#include "model/wire/publish_on.h"
#include "model/wire/service_policy.h"

/* An older node cannot read per-port addresses, and keeps all the service's ports closed. */
static void port_addresses_warn(struct control *c, const struct service_spec *spec)
{
	const char *example = NULL;
	const struct node *n;
	struct store_walk w;
	size_t count = 0;

	if (!publish_on_level(&spec->labels))
		return;
	for (store_walk_kind(&w, c->view, KIND_NODE); (n = store_walk_next(&w));) {
		if (!node_mesh_number(n) || n->description.feature_level >= FEATURE_PORT_ADDRESSES)
			continue;
		count++;
		if (!example && access_sees(c->token, c->view, &n->o))
			example = n->description.hostname;
	}
	if (count)
		*LIST_ADD(&c->answer->warnings) = xasprintf(
			"all ports of service %s stay closed on %zu older node%s%s%.64s: a port in "
			"the label " PUBLISH_ON_LABEL " requires Shoal 0.3.0; upgrade every node",
			spec->name, count, count > 1 ? "s" : "", example ? ", including " : "",
			str_or_empty(example));
}

static const char *default_of(const struct control *c)
{
	const struct cluster *cluster = store_cluster(c->view);

	return cluster ? publish_default(&cluster->spec) : NULL;
}

/* An operator who has set the label or a default expects it to restrict every port. */
static void host_mode_warn(struct control *c, const struct service_spec *spec)
{
	const bool filtered = service_spec_policy(spec).from;
	CLEANUP(strs_done) struct strs on = {0};
	bool host = false, mesh = false, covered = false;
	const char *ignored;

	publish_on_resolve(&spec->labels, NULL, &on);
	LIST_EACH (port, &spec->endpoint->ports) {
		host |= port->mode == PUBLISH_HOST;
		mesh |= port->mode != PUBLISH_HOST;
		covered |= port->mode == PUBLISH_HOST && publish_on_covers(&on, port);
	}
	if ((on.n && !mesh) || (covered && !filtered))
		ignored = "the label";
	else if (host && !filtered && default_of(c))
		ignored = "the swarm's default for";
	else
		return;
	*LIST_ADD(&c->answer->warnings) = xasprintf(
		"%s " PUBLISH_ON_LABEL
		" does not apply to the host-mode ports of service %s, which "
		"are published on all addresses; list their clients in the label " ALLOW_FROM_LABEL
		", which needs an overlay network, or publish them with mode=ingress",
		ignored, spec->name);
}

void control_ports_warn(struct control *c, const struct service_spec *spec)
{
	const bool publishes = spec->endpoint && spec->endpoint->ports.n;

	/* Any ports of a task on the host network are only reserved. */
	if (publishes && task_spec_on_host(&spec->task))
		strs_add(&c->answer->warnings,
			 "Published ports are discarded when using host network mode");
	else if (publishes)
		host_mode_warn(c, spec);
	port_addresses_warn(c, spec);
}

static bool has_all_addresses(const struct service_spec *spec, const char *by_default,
			      const struct port_config *port)
{
	struct publish_prefixes on = publish_on_port(&spec->labels, by_default, port);
	bool all = !on.n || port->mode == PUBLISH_HOST;

	LIST_EACH (prefix, &on)
		all |= prefix->len == 0;
	free(on.v);
	return all;
}

static bool admits_all_clients(const struct service_spec *spec, const struct port_config *port)
{
	const struct netpolicy policy = service_spec_policy(spec);
	auto_netpolicy_rules rules = {0};

	(void)netpolicy_parse(&policy, NETPOLICY_FROM, &rules, NULL);
	LIST_EACH (r, &rules)
		if (r->range.ip.family && r->range.len == 0 &&
		    netpolicy_rule_has_port(r, port_protocol_name(port->protocol), port->target))
			return true;
	return !policy.from;
}

/* Returns whether anyone can connect to the port, in at least one address family. */
static bool is_public(const struct control *c, const struct service_spec *spec,
		      const struct port_config *port)
{
	return has_all_addresses(spec, default_of(c), port) && admits_all_clients(spec, port);
}

/* Returns what the service has published so far for a port of its new spec, or NULL. */
static const struct port_config *port_before(const struct service *old,
					     const struct port_config *port)
{
	LIST_EACH (p, &old->endpoint.ports)
		if (p->protocol == port->protocol &&
		    (port->published ? p->published == port->published : p->target == port->target))
			return p;
	return NULL;
}

void control_ports_opened_warn(struct control *c, const struct service *old,
			       const struct service_spec *spec)
{
	CLEANUP(strs_done) struct strs opened = {0};

	if (!spec->endpoint || task_spec_on_host(&spec->task))
		return;
	LIST_EACH (wanted, &spec->endpoint->ports) {
		const struct port_config *before = port_before(old, wanted);
		struct port_config port = *wanted; /* shallow copy */
		const char *protocol = port_protocol_name(port.protocol);

		if (!before || is_public(c, &old->spec, before))
			continue;
		port.published = before->published;
		if (is_public(c, spec, &port))
			*LIST_ADD(&opened) = port.published
						     ? xasprintf("%u/%s", port.published, protocol)
						     : xasprintf("any/%s", protocol);
	}
	if (opened.n)
		*LIST_ADD(&c->answer->warnings) =
			xasprintf("this update opens restricted ports to everyone: %s. To keep "
				  "them restricted, "
				  "keep the label " PUBLISH_ON_LABEL " or " ALLOW_FROM_LABEL
				  "; for `docker stack "
				  "deploy`, which ignores the addresses in `ports`, write it in "
				  "deploy.labels",
				  opened.v[0]);
}
