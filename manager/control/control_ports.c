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

/* An operator who has set a default expects every port to be private. */
static void host_mode_warn(struct control *c, const struct service_spec *spec)
{
	const struct cluster *cluster = store_cluster(c->view);

	if (!cluster || !publish_default(&cluster->spec) || service_spec_policy(spec).from)
		return;
	LIST_EACH (port, &spec->endpoint->ports) {
		if (port->mode != PUBLISH_HOST)
			continue;
		*LIST_ADD(&c->answer->warnings) = xasprintf(
			"the swarm's default for " PUBLISH_ON_LABEL " does not apply to the "
			"host-mode ports of service %s; list their clients in the "
			"label " ALLOW_FROM_LABEL,
			spec->name);
		return;
	}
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
