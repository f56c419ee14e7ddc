/*
 * Expansion and validation of placeholders. See placeholder.h.
 */
#include "model/service/placeholder.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template.h"

struct placeholders placeholders_of_task(const struct task *t, const struct template *tpl)
{
	return (struct placeholders){.service_name = tpl->service_name,
				     .service_labels = &tpl->service_labels,
				     .slot = t->slot,
				     .task = t,
				     .node_id = str_or_empty(t->node)};
}

void placeholders_set_node(struct placeholders *p, const struct node *n)
{
	if (!n)
		return;
	p->node_id = n->o.id;
	p->hostname = n->description.hostname;
	p->os = n->description.platform.os;
	p->architecture = n->description.platform.architecture;
}

/* Formats the labels as Go prints a map. */
static int labels_print(const struct strmap *labels, struct buf *ret)
{
	buf_adds(ret, "map[");
	for (size_t i = 0; i < labels->n; i++)
		buf_addf(ret, "%s%s:%s", i ? " " : "", labels->v[i].key, labels->v[i].value);
	return buf_addc(ret, ']');
}

int placeholder_value(const struct placeholders *p, const char *name, struct buf *ret)
{
	static const char label[] = PLACEHOLDER_LABELS ".";
	auto_free char *task_name = NULL;
	const char *value;

	if (strcmp(name, ".Task.Slot") == 0)
		return buf_addf(ret, "%" PRIu64, p->slot);
	if (strcmp(name, PLACEHOLDER_LABELS) == 0)
		return labels_print(p->service_labels, ret);
	if (strncmp(name, label, strlen(label)) == 0 && name[strlen(label)])
		value = strmap_get(p->service_labels, name + strlen(label));
	else if (strcmp(name, ".Service.Name") == 0)
		value = p->service_name;
	else if (p->task && strcmp(name, ".Service.ID") == 0)
		value = p->task->service;
	else if (p->task && strcmp(name, ".Task.ID") == 0)
		value = p->task->o.id;
	else if (p->task && strcmp(name, ".Task.Name") == 0)
		value = task_name = task_container_name(p->service_name, p->task);
	else if (p->node_id && strcmp(name, ".Node.ID") == 0)
		value = p->node_id;
	else if (p->node_id && strcmp(name, ".Node.Hostname") == 0)
		value = p->hostname;
	else if (p->node_id && strcmp(name, ".Node.Platform.OS") == 0)
		value = p->os;
	else if (p->node_id && strcmp(name, ".Node.Platform.Architecture") == 0)
		value = p->architecture;
	else
		return -EINVAL;
	return buf_adds(ret, str_or_empty(value));
}

static int scope_field(const void *arg, const char *name, struct buf *ret)
{
	return placeholder_value(arg, name, ret);
}

int placeholders_expand(const char *text, const struct placeholders *p, char **ret, struct err *e)
{
	const struct template_scope scope = {.field = scope_field,
					     .map = PLACEHOLDER_LABELS,
					     .names = ".Service, .Node or .Task",
					     .arg = p};
	auto_buf out = BUF_INIT(strlen(text) + LIMIT_PLACEHOLDER_GROWTH);
	struct err why = ERR_INIT;
	int rc = template_has_conditions(text)
			 ? template_expand_conditions(text, &scope, &out, &why)
			 : template_expand(text, strlen(text), &scope, &out, &why);

	if (rc == -EMSGSIZE)
		return err_set(e, -EINVAL, "\"%.80s\" is too long after expansion", text);
	if (rc < 0)
		return err_set(e, rc, "cannot expand \"%.80s\": %s", text, why.msg);
	*ret = buf_take(&out);
	return 0;
}

int placeholders_check(const char *text, struct err *e)
{
	char id[] = "";
	const struct task task = {.o.id = id};
	const struct strmap labels = {0};
	const struct placeholders any = {
		.service_name = "", .service_labels = &labels, .task = &task, .node_id = ""};
	auto_free char *out = NULL;

	return placeholders_expand(text, &any, &out, e);
}
