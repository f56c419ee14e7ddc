/*
 * Expansion and validation of placeholders. See placeholder.h.
 */
#include "model/service/placeholder.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template.h"
#include "base/text/utf8.h"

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

static json_t *labels_value(const struct strmap *labels)
{
	json_t *ret = json_object();

	LIST_EACH (label, labels)
		json_object_set_new_nocheck(ret, label->key,
					    json_string_nocheck(str_or_empty(label->value)));
	return ret;
}

/* Returns the members of a struct in Swarm's order and ending with NULL, or NULL. */
static const char *const *struct_members(const char *name)
{
	static const char *const structs[][5] = {
		{".", ".Service", ".Node", ".Task"},
		{".Service", ".Service.ID", ".Service.Name", TEMPLATE_SERVICE_LABELS},
		{".Node", ".Node.ID", ".Node.Hostname", ".Node.Platform"},
		{".Node.Platform", ".Node.Platform.Architecture", ".Node.Platform.OS"},
		{".Task", ".Task.ID", ".Task.Name", ".Task.Slot"},
	};

	for (size_t i = 0; i < ARRAY_LEN(structs); i++)
		if (strcmp(structs[i][0], name) == 0)
			return structs[i] + 1;
	return NULL;
}

/* Returns NULL if the struct or one of its members is unknown. */
static json_t *struct_value(const struct placeholders *p, const char *name)
{
	const char *const *member = struct_members(name);
	json_t *ret = member ? json_pack("{sb}", TEMPLATE_STRUCT, true) : NULL;

	for (; ret && *member; member++)
		if (json_object_set_new(ret, strrchr(*member, '.') + 1,
					placeholder_value(p, *member)) < 0)
			json_decref(TAKE_PTR(ret));
	return ret;
}

json_t *placeholder_value(const struct placeholders *p, const char *name)
{
	static const char label[] = TEMPLATE_SERVICE_LABELS ".";
	auto_free char *task_name = NULL;
	const char *value;

	if (strcmp(name, ".Task.Slot") == 0)
		return json_sprintf("%" PRIu64, p->slot);
	if (strcmp(name, TEMPLATE_SERVICE_LABELS) == 0)
		return labels_value(p->service_labels);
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
		return struct_value(p, name);
	return json_string_nocheck(str_or_empty(value));
}

static json_t *scope_field(const void *arg, const char *name)
{
	return placeholder_value(arg, name);
}

/* Returns -ERANGE instead of -EINVAL if the text might work with other values. */
static int setting_expand(const char *text, const struct placeholders *p, size_t *steps, char **ret,
			  struct err *e)
{
	struct template_scope scope = {.field = scope_field, .arg = p};
	auto_buf out = BUF_INIT(strlen(text) + LIMIT_PLACEHOLDER_GROWTH);
	struct err why = ERR_INIT;
	int rc;

	scope.steps = steps;
	rc = template_expand(text, strlen(text), &scope, &out, &why);
	if (rc == -EMSGSIZE)
		return err_set(e, -EINVAL, "\"%.80s\" is too long after expansion", text);
	if (rc == 0 && (strlen(buf_text(&out)) != out.len || !utf8_is_valid(out.p, out.len)))
		rc = err_set(&why, -EINVAL, "the result has a NUL byte or is not valid UTF-8");
	if (rc < 0)
		return err_set(e, rc, "cannot expand \"%.80s\": %s", text, why.msg);
	*ret = buf_take(&out);
	return 0;
}

int placeholders_expand_value(const char *text, const struct placeholders *p, size_t *steps,
			      char **ret, struct err *e)
{
	struct err why;

	if (!strstr(text, "{{"))
		*ret = xstrdup(text);
	else if (setting_expand(text, p, steps, ret, &why) < 0)
		return err_set(e, -EINVAL, "%s", why.msg);
	return 0;
}

int placeholders_expand(const char *text, const struct placeholders *p, char **ret, struct err *e)
{
	size_t available = p->steps ? *p->steps : LIMIT_PLACEHOLDER_NAME_STEPS;
	size_t allowed = MIN_OF(available, (size_t)LIMIT_PLACEHOLDER_NAME_STEPS), steps = allowed;
	auto_free char *name = NULL;

	if (placeholders_expand_value(text, p, &steps, &name, e) < 0)
		return -EINVAL;
	if (p->steps)
		*p->steps -= allowed - steps;
	for (const char *at = strstr(text, "{{") ? str_or_empty(name) : ""; *at; at++)
		if (iscntrl((unsigned char)*at))
			return err_set(
				e, -EINVAL,
				"cannot expand \"%.80s\": the result has a control character",
				text);
	*ret = TAKE_PTR(name);
	return 0;
}

/* For validation, which knows all names but none of their values. */
static const struct placeholders any_task = {.service_name = "",
					     .service_labels = &(const struct strmap){0},
					     .task = &(const struct task){.o.id = (char *)""},
					     .node_id = ""};

int placeholders_check_syntax(const char *text, struct err *e)
{
	CLEANUP(strs_done) struct strs fields = {0};
	struct err why;

	if (strstr(text, "{{") && template_describe(text, &fields, &why) < 0)
		return err_set(e, -EINVAL, "cannot expand \"%.80s\": %s", text, why.msg);
	STRS_EACH (name, &fields) {
		json_t *value =
			struct_members(name) ? json_true() : placeholder_value(&any_task, name);

		if (!value)
			return err_set(
				e, -EINVAL,
				"cannot expand \"%.80s\": template field \"%.40s\" is not known",
				text, name);
		json_decref(value);
	}
	return 0;
}

int placeholders_check_value(const char *text, size_t *steps, struct err *e)
{
	auto_free char *out = NULL;
	struct err why;

	if (strstr(text, "{{") && setting_expand(text, &any_task, steps, &out, &why) == -EINVAL)
		return err_set(e, -EINVAL, "%s", why.msg);
	return placeholders_check_syntax(text, e); /* other tasks may take other branches */
}

int placeholders_check(const char *text, struct err *e)
{
	size_t steps = LIMIT_PLACEHOLDER_NAME_STEPS;

	return placeholders_check_value(text, &steps, e);
}

bool placeholders_use_labels(const char *text)
{
	CLEANUP(strs_done) struct strs fields = {0};

	if (!text || !strstr(text, "{{"))
		return false;
	(void)template_describe(text, &fields, NULL);
	/* "." and ".Service" contain the labels. */
	STRS_EACH (name, &fields)
		if (strncmp(name, TEMPLATE_SERVICE_LABELS,
			    strnlen(name, strlen(TEMPLATE_SERVICE_LABELS))) == 0)
			return true;
	return false;
}
