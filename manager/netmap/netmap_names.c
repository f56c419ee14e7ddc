/*
 * Computes the additional DNS names of a task in a network.
 *
 * These are each alias, "tasks." plus each alias, and the task's hostname, which clustered
 * applications often advertise to their peers.
 */
#include "base/mem.h"
#include "manager/netmap/netmap_impl.h"
#include "model/service/placeholder.h"

#define SHORT_ID 12 /* length of a short container ID, the default hostname */

static void host_name_add(const struct task *t, const struct template *tpl, const struct node *node,
			  struct strs *ret)
{
	const struct container_spec *spec = tpl ? tpl->spec.container : NULL;
	const struct container_status *c = t->status.container;
	auto_free char *name = NULL;

	if (spec && str_is_set(spec->hostname)) {
		struct placeholders values = placeholders_of_task(t, tpl);

		placeholders_set_node(&values, node);
		(void)placeholders_expand(spec->hostname, &values, &name, NULL);
	} else if (c && c->container) {
		name = xstrndup(c->container, SHORT_ID);
	}
	if (str_is_set(name) && !strs_has(ret, name))
		strs_add(ret, name);
}

void netmap_names(const struct task *t, const struct template *tpl, const struct node *node,
		  const struct attachment *a, struct session_peer *peer)
{
	struct strs *ret = &peer->aliases;

	STRS_EACH (alias, &a->aliases) {
		auto_free char *tasks = xasprintf("tasks.%s", alias);

		strs_add(ret, alias);
		strs_add(ret, tasks);
	}
	/* Adding the hostname earlier would cost a table change that no lookup can see. */
	if (t->status.state == TASK_RUNNING || peer->in_dns)
		host_name_add(t, tpl, node, ret);
}
