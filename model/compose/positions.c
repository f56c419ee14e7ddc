/*
 * The source positions of a stack's objects.
 *
 * The managers report errors by object and API field. These positions lead back to the file.
 */
#include <string.h>

#include "model/compose/stack_impl.h"
#include "model/value/labels.h"

/* The API field of each key that the managers may refuse. Other keys get their object's position.
 */
static const struct position_key {
	const char *key, *field;
	bool items;       /* its entries get positions too */
	const char *item; /* or the label that it becomes */
} position_keys[] = {
	{"attachable", "Attachable", false, NULL},
	{"cap_add", "CapabilityAdd", true, NULL},
	{"cap_drop", "CapabilityDrop", true, NULL},
	{"configs", "Configs", true, NULL},
	{"depends_on", "Labels", false, DEPENDS_LABEL},
	{"devices", "Labels", false, DEVICES_LABEL},
	{"dns", "DNSConfig", false, NULL},
	{"driver", "Driver", false, NULL},
	{"driver_opts", "Options", true, NULL},
	{"environment", "Env", false, NULL},
	{"extra_hosts", "Hosts", false, NULL},
	{"healthcheck", "Healthcheck", false, NULL},
	{"hostname", "Hostname", false, NULL},
	{"image", "Image", false, NULL},
	{"ipam", "IPAM", false, NULL},
	{"labels", "Labels", true, NULL},
	{"logging", "LogDriver", false, NULL},
	{"mode", "Mode", false, NULL},
	{"networks", "Networks", true, NULL},
	{"oom_score_adj", "OomScoreAdj", false, NULL},
	{"placement", "Placement", false, NULL},
	{"ports", "Ports", true, NULL},
	{"privileged", "Labels", false, PRIVILEGED_LABEL},
	{"userns_mode", "Labels", false, USERNS_LABEL},
	{"replicas", "Replicas", false, NULL},
	{"resources", "Resources", false, NULL},
	{"restart_policy", "RestartPolicy", false, NULL},
	{"rollback_config", "RollbackConfig", false, NULL},
	{"secrets", "Secrets", true, NULL},
	{"security_opt", "Privileges", false, NULL},
	{"stop_signal", "StopSignal", false, NULL},
	{"sysctls", "Sysctls", true, NULL},
	{"template_driver", "Templating", false, NULL},
	{"ulimits", "Ulimits", true, NULL},
	{"update_config", "UpdateConfig", false, NULL},
	{"user", "User", false, NULL},
	{"volumes", "Mounts", true, NULL},
};

struct position_owner {
	struct compose_reading *reading;
	const char *kind, *name;
};

static void position_add(const struct position_owner *o, const struct compose_node *n,
			 const char *field, const char *item)
{
	if (n->file)
		*LIST_ADD(&o->reading->positions) =
			(struct compose_position){.kind = xstrdup(o->kind),
						  .name = xstrdup(o->name),
						  .field = xstrdup(field),
						  .item = xstrdup(item),
						  .file = xstrdup(n->file),
						  .line = (uint32_t)n->line,
						  .column = (uint32_t)n->column};
}

/* An entry is known by its key, its source or its published port. */
static void item_position_add(const struct position_owner *o, const struct compose_node *n,
			      const char *field)
{
	const struct compose_node *inner =
		compose_get(n, compose_get(n, "source") ? "source" : "published");
	const char *text = n->key ? n->key : (inner ? inner : n)->text;
	auto_free char *item = text ? xstrndup(text, strcspn(text, ":")) : NULL;

	if (item)
		position_add(o, n, field, item + (strncmp(item, "./", 2) == 0 ? 2 : 0));
}

static void key_positions_add(const struct position_owner *o, const struct compose_node *map)
{
	for (size_t k = 0; k < ARRAY_LEN(position_keys); k++) {
		const struct position_key *row = &position_keys[k];
		const struct compose_node *n = compose_get(map, row->key);

		if (n)
			position_add(o, n, row->field, row->item);
		for (size_t i = 0; n && row->items && i < n->n; i++)
			item_position_add(o, n->v[i], row->field);
	}
}

void stack_positions(struct compose_project *p, const struct stack *s, struct compose_reading *ret)
{
	static const char *const kinds[] = {"service", "network", "secret", "config"};

	for (size_t k = 0; k < ARRAY_LEN(kinds); k++) {
		auto_free char *section = xasprintf("%ss", kinds[k]);
		const struct compose_node *all = compose_get(p->root, section);

		for (size_t i = 0; all && i < all->n; i++) {
			const struct compose_node *n = all->v[i];
			auto_free char *name = stack_name_of(p, s, section, n->key, n);
			const struct position_owner o = {ret, kinds[k], name};

			position_add(&o, n, NULL, NULL);
			key_positions_add(&o, compose_get(n, "deploy"));
			key_positions_add(&o, n);
		}
	}
}
