/*
 * Computes the additional DNS names of a task in a network.
 *
 * These are each alias, "tasks." plus each alias, and the task's hostname, which clustered
 * applications often advertise to their peers.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "manager/netmap/netmap_impl.h"
#include "model/value/placeholder.h"

#define SHORT_ID 12 /* length of a short container ID, the default hostname */

struct named_task {
	const struct task *task;
	const struct template *template;
	const struct node *node;
};

static const char *names_node_value(const struct node *n, const char *key)
{
	if (strcmp(key, ".Node.Hostname") == 0)
		return n->description.hostname;
	if (strcmp(key, ".Node.Platform.OS") == 0)
		return n->description.platform.os;
	return strcmp(key, ".Node.Platform.Architecture") == 0
		       ? n->description.platform.architecture
		       : NULL;
}

/* Expands a placeholder in the same way as the agent (agent/worker/task_container.c). */
static int word_value(const void *arg, const char *name, size_t n, struct buf *ret)
{
	const struct named_task *x = arg;
	auto_free char *key = xstrndup(name, n), *task = NULL;
	const char *value = NULL, *label;

	if (strcmp(key, ".Task.Slot") == 0)
		return buf_addf(ret, "%" PRIu64, x->task->slot);
	if (strcmp(key, ".Task.ID") == 0)
		value = x->task->o.id;
	else if (strcmp(key, ".Task.Name") == 0)
		value = task = task_container_name(x->template->service_name, x->task);
	else if (strcmp(key, ".Service.ID") == 0)
		value = x->task->service;
	else if (strcmp(key, ".Service.Name") == 0)
		value = x->template->service_name;
	else if (strcmp(key, ".Node.ID") == 0)
		value = x->task->node;
	else if ((label = placeholder_label(key)))
		value = strmap_get(&x->template->service_labels, label);
	else if (x->node)
		value = names_node_value(x->node, key);
	return buf_adds(ret, str_or_empty(value));
}

static void host_name_add(const struct named_task *x, struct strs *ret)
{
	const struct container_spec *spec = x->template ? x->template->spec.container : NULL;
	const struct container_status *c = x->task->status.container;
	auto_free char *name = NULL;

	if (spec && str_is_set(spec->hostname))
		(void)placeholders_expand(spec->hostname, word_value, x, &name, NULL);
	else if (c && c->container)
		name = xstrndup(c->container, SHORT_ID);
	if (str_is_set(name) && !strs_has(ret, name))
		strs_add(ret, name);
}

void netmap_names(const struct task *t, const struct template *tpl, const struct node *node,
		  const struct attachment *a, struct strs *ret)
{
	const struct named_task x = {t, tpl, node};

	STRS_EACH (alias, &a->aliases) {
		auto_free char *tasks = xasprintf("tasks.%s", alias);

		strs_add(ret, alias);
		strs_add(ret, tasks);
	}
	/* nothing can have learnt the hostname before it runs */
	if (t->status.state == TASK_RUNNING)
		host_name_add(&x, ret);
}
