/*
 * Validates the network policy of a service. See control_netpolicy.h.
 */
#include "manager/control/control_netpolicy.h"

#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "manager/access/access.h"
#include "model/swarm/grant.h"
#include "model/value/labels.h"
#include "model/wire/service_policy.h"

/* Returns the name of a network in which neighbours could forge their addresses, or NULL. */
static const char *unguarded_network(const struct store *view, const struct task_spec *task)
{
	LIST_EACH (a, &task->networks) {
		const struct network *n = store_network(view, a->target);

		if (!n || network_driver_is_local(n->spec.driver))
			return n ? n->spec.name : a->target;
	}
	return task->networks.n || task->isolated ? NULL : "bridge";
}

/* Returns a right with which a task could remove or bypass its filter, or NULL. */
static const char *bypassing_right(const struct container_spec *c, enum netpolicy_direction d)
{
	STRS_EACH (added, &c->cap_add) {
		const char *name = added + (strncasecmp(added, "CAP_", 4) == 0 ? 4 : 0);

		if (strcasecmp(name, "ALL") == 0 || strcasecmp(name, "NET_ADMIN") == 0 ||
		    (d == NETPOLICY_TO && strcasecmp(name, "NET_RAW") == 0))
			return added;
	}
	return label_is_active(label_find(PRIVILEGED_LABEL), &c->labels) ? PRIVILEGED_LABEL : NULL;
}

static int enforceable_check(const struct control *c, const struct service_spec *spec,
			     enum netpolicy_direction d, struct err *e)
{
	const char *network = unguarded_network(c->view, &spec->task);
	const char *right = bypassing_right(spec->task.container, d);

	if (network)
		return err_set(
			e, -EINVAL,
			"cannot enforce the label %s of service %s in the network %s: attach the "
			"service to overlay networks only",
			netpolicy_label(d), spec->name, network);
	if (right)
		return err_set(
			e, -EINVAL,
			"cannot enforce the label %s of service %s: tasks with %s could bypass it; "
			"remove one of the two",
			netpolicy_label(d), spec->name, right);
	return 0;
}

static const struct service *visible_service(const struct control *c, const char *name)
{
	const struct object *o = store_named(c->view, KIND_SERVICE, name);

	return o && access_sees(c->token, c->view, o) ? (const struct service *)o : NULL;
}

/* Warns if the rule matches nothing, although a service has the name as it is written. */
static void near_miss_warn(struct control *c, const struct netpolicy *p, enum netpolicy_direction d,
			   const struct netpolicy_rule *r)
{
	auto_free char *written = xstrndup(r->text, strcspn(r->text, ":"));
	auto_free char *sibling = xasprintf("%s_%s", str_or_empty(p->stack), written);
	const char *const names[] = {r->service, written, sibling};
	const struct service *s = NULL;
	const char *stack;

	for (size_t i = 0; !s && i < ARRAY_LEN(names); i++)
		s = visible_service(c, names[i]);
	if (!s)
		return;
	stack = str_or_empty(strmap_get(&s->spec.labels, LABEL_STACK));
	if (!netpolicy_rule_names(r, s->spec.name, stack))
		*LIST_ADD(&c->answer->warnings) = xasprintf(
			"the rule %s in %s does not match the service %s; for that, write %s/%s",
			r->text, netpolicy_label(d), s->spec.name, stack,
			s->spec.name + (access_name_in_stack(s->spec.name, stack)
						? strlen(stack) + 1
						: 0));
}

static void closed_ports_warn(struct control *c, const struct service_spec *spec,
			      const struct netpolicy_rules *rules)
{
	LIST_EACH (port, &spec->endpoint->ports) {
		const char *protocol = port_protocol_name(port->protocol);
		bool open = false;

		LIST_EACH (r, rules)
			open |= r->range.ip.family &&
				netpolicy_rule_has_port(r, protocol, port->target);
		if (open)
			continue;
		*LIST_ADD(&c->answer->warnings) = xasprintf(
			ALLOW_FROM_LABEL " closes a published port of service %s; add its clients' "
					 "addresses, such as 0.0.0.0/0:%u/%s",
			spec->name, port->target, protocol);
		return;
	}
}

int control_netpolicy_check(struct control *c, const struct service_spec *old,
			    const struct service_spec *spec, struct err *e)
{
	const struct netpolicy p = service_spec_policy(spec);

	for (enum netpolicy_direction d = 0; d < NETPOLICY_DIRECTIONS; d++) {
		auto_netpolicy_rules rules = {0};

		if (strmap_get(&spec->task.container->labels, netpolicy_label(d)))
			return err_set(e, -EINVAL,
				       "%s is a service label, and would protect nothing as a "
				       "container label: set it with --label, or in a stack file "
				       "under deploy.labels",
				       netpolicy_label(d));
		if (!netpolicy_text(&p, d))
			continue;
		if (netpolicy_parse(&p, d, &rules, e) < 0 || enforceable_check(c, spec, d, e) < 0)
			return -EINVAL;
		LIST_EACH (r, &rules)
			if (r->service)
				near_miss_warn(c, &p, d, r);
		if (d == NETPOLICY_FROM && spec->endpoint)
			closed_ports_warn(c, spec, &rules);
	}
	if (p.to && old && !service_spec_policy(old).to &&
	    table_equal(&task_spec_table, &old->task, &spec->task))
		*LIST_ADD(&c->answer->warnings) = xasprintf(
			"running tasks keep CAP_NET_RAW, with which they can bypass " ALLOW_TO_LABEL
			"; replace them with `shoal service update --force %s`",
			spec->name);
	return 0;
}
