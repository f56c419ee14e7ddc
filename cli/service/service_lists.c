/*
 * List flags of a service. See SERVICE_LISTS in model/service/service_settings.h.
 *
 * An edit removes the items of --NAME-rm from a list, and then adds those of --NAME-add. `service
 * create` adds the items of --NAME to an empty spec.
 */
#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/service/service_flags.h"
#include "cli/spec/spec_flags.h"
#include "cli/spec/spec_parse.h"
#include "cli/views.h"
#include "model/host/task_rights.h"
#include "model/service/service_security.h"
#include "model/service/service_settings.h"
#include "model/value/labels.h"

struct list_edit {
	struct cli *cli;
	bool create;
	const struct strs *add, *remove; /* at least one of them has items */
	struct service_spec *spec;
	struct task_spec *task;
	struct container_spec *container;
};

/* Frees and removes each `item` of a list of `struct tag` for which `matches` is true. */
#define LIST_REMOVE_IF(tag, item, list, matches)                \
	do {                                                    \
		size_t kept_ = 0;                               \
		LIST_EACH (item, list) {                        \
			if (matches)                            \
				table_done(&tag##_table, item); \
			else                                    \
				(list)->v[kept_++] = *(item);   \
		}                                               \
		(list)->n = kept_;                              \
	} while (0)

static bool text_is(const char *text, const char *other)
{
	return text && other && strcmp(text, other) == 0;
}

static int set_edit(const struct list_edit *x, struct strs *set)
{
	STRS_EACH (item, x->remove)
		spec_remove(set, item, 0);
	STRS_EACH (item, x->add)
		if (!strs_has(set, item))
			strs_add(set, item);
	return 0;
}

static int map_edit(const struct list_edit *x, struct strmap *map)
{
	STRS_EACH (key, x->remove)
		strmap_remove(map, key);
	STRS_EACH (item, x->add)
		label_put(map, item);
	return 0;
}

static int labels_edit(const struct list_edit *x, struct err *e)
{
	return map_edit(x, &x->spec->labels);
}

static int env_edit(const struct list_edit *x, struct err *e)
{
	STRS_EACH (key, x->remove)
		spec_remove(&x->container->env, key, '=');
	STRS_EACH (item, x->add)
		spec_env_put(&x->container->env, item);
	return 0;
}

static int dns_servers_edit(const struct list_edit *x, struct err *e)
{
	return set_edit(x, &SPEC_PART(x->container->dns)->nameservers);
}

static int dns_search_edit(const struct list_edit *x, struct err *e)
{
	return set_edit(x, &SPEC_PART(x->container->dns)->search);
}

static int dns_options_edit(const struct list_edit *x, struct err *e)
{
	return set_edit(x, &SPEC_PART(x->container->dns)->options);
}

/* Returns the line without `name`, or NULL if no name is left. `address`, if set, must match. */
static char *host_without(const char *line, const char *name, const char *address)
{
	auto_free char *copy = xstrdup(line);
	char *at = copy, *ip = strsep(&at, " \t"), *word;
	char *ret = NULL;

	if (*address && strcmp(ip, address) != 0)
		return xstrdup(line);
	while ((word = strsep(&at, " \t"))) {
		auto_free char *had = ret;

		if (!*word || strcmp(word, name) == 0)
			ret = TAKE_PTR(had);
		else
			ret = xasprintf("%s %s", had ? had : ip, word);
	}
	return ret;
}

static void host_remove(struct strs *hosts, const char *text)
{
	const char *sign = text + strcspn(text, ":=");
	auto_free char *name = xstrndup(text, (size_t)(sign - text));
	struct strs kept = {0};

	STRS_EACH (line, hosts) {
		auto_free char *left = host_without(line, name, *sign ? sign + 1 : "");

		if (left)
			strs_add(&kept, left);
	}
	strs_done(hosts);
	*hosts = kept;
}

/* The flag's syntax is "name:address"; the spec holds lines "address name [name…]". */
static int hosts_edit(const struct list_edit *x, struct err *e)
{
	struct strs *hosts = &x->container->hosts;

	STRS_EACH (text, x->remove)
		host_remove(hosts, text);
	STRS_EACH (item, x->add) {
		const char *sign = item + strcspn(item, ":=");
		auto_free char *line =
			*sign ? xasprintf("%s %.*s", sign + 1, (int)(sign - item), item)
			      : xstrdup(item);

		if (!strs_has(hosts, line))
			strs_add(hosts, line);
	}
	return 0;
}

/* Ulimits are keyed by name, so adding one replaces an existing one. */
static int ulimits_edit(const struct list_edit *x, struct err *e)
{
	struct container_spec *c = x->container;

	LIST_REMOVE_IF(ulimit, old, &c->ulimits, old->name && strs_has(x->remove, old->name));
	STRS_EACH (text, x->add) {
		struct ulimit u = {0};

		if (ulimit_parse(text, &u, e) < 0)
			return e->code;
		LIST_REMOVE_IF(ulimit, old, &c->ulimits, text_is(old->name, u.name));
		*LIST_ADD(&c->ulimits) = u;
	}
	return 0;
}

/* An update replaces the mount with the same target. In a new service, the daemon refuses both. */
static int mounts_edit(const struct list_edit *x, struct err *e)
{
	struct container_spec *c = x->container;

	LIST_REMOVE_IF(mount, old, &c->mounts, old->target && strs_has(x->remove, old->target));
	STRS_EACH (text, x->add) {
		struct mount m = {0};

		if (mount_parse(text, &m, e) < 0) {
			table_done(&mount_table, &m);
			return e->code;
		}
		LIST_REMOVE_IF(mount, old, &c->mounts,
			       !x->create && text_is(old->target, m.target));
		*LIST_ADD(&c->mounts) = m;
	}
	return 0;
}

static int profile_read(void *arg, const char *path, struct buf *ret, struct err *e)
{
	int rc = file_read_at(AT_FDCWD, path, ret);

	return rc < 0 ? err_set(e, rc, "%s", strerror(-rc)) : 0;
}

static int security_edit(const struct list_edit *x, struct err *e)
{
	static const struct profile_reader reader = {.read = profile_read};

	STRS_EACH (option, x->remove)
		if (service_security_remove(x->container, option, e) < 0)
			return e->code;
	STRS_EACH (option, x->add)
		if (service_security_add(x->container, option, &reader, e) < 0)
			return e->code;
	return 0;
}

/* Devices are stored in a container label, and are keyed by their path on the host. */
static int devices_edit(const struct list_edit *x, struct err *e)
{
	struct strmap *labels = &x->container->labels;
	auto_free char *old = xstrdup(label_text(labels, DEVICES_LABEL));
	auto_buf value = BUF_INIT(LIMIT_JSON_BODY);
	struct strs list = {0};
	int rc = 0;

	for (char *at = old, *one; (one = strsep(&at, ","));)
		if (*one)
			strs_add(&list, one);
	STRS_EACH (host, x->remove)
		spec_remove(&list, host, ':');
	for (size_t i = 0; rc == 0 && i < x->add->n; i++) {
		struct device_mapping d = {0};

		rc = device_mapping_parse(x->add->v[i], &d, e);
		spec_remove(&list, d.host, ':');
		strs_add(&list, x->add->v[i]);
		table_done(&device_mapping_table, &d);
	}
	STRS_EACH (one, &list)
		buf_addf(&value, "%s%s", value.len ? "," : "", one);
	if (list.n)
		strmap_set(labels, DEVICES_LABEL, buf_text(&value));
	else
		strmap_remove(labels, DEVICES_LABEL);
	strs_done(&list);
	return rc;
}

static const char *generic_kind(const struct generic_resource *r)
{
	const char *kind = r->discrete ? r->discrete->kind : r->named ? r->named->kind : NULL;

	return str_or_empty(kind);
}

/* Generic resources are keyed by kind. */
static int generics_edit(const struct list_edit *x, struct err *e)
{
	struct resource_needs *needs = SPEC_PART(x->task->resources);
	struct generics *list = &SPEC_PART(needs->reservations)->generic, added = {0};
	int rc = generics_parse(x->add, &added, e);

	LIST_REMOVE_IF(generic_resource, old, list, strs_has(x->remove, generic_kind(old)));
	LIST_EACH (r, &added) {
		if (rc == 0 && r->named)
			rc = err_set(e, -EINVAL,
				     "invalid generic-resource request `%s=%s`, Named Generic "
				     "Resources is not supported for service create or update",
				     r->named->kind, r->named->value);
		LIST_REMOVE_IF(generic_resource, old, list,
			       text_is(generic_kind(old), generic_kind(r)));
	}
	if (rc == 0)
		generics_add(list, &added);
	generics_done(&added);
	return rc;
}

/* `create` keeps duplicates. */
static int constraints_edit(const struct list_edit *x, struct err *e)
{
	struct strs *list = &SPEC_PART(x->task->placement)->constraints;

	if (!x->create)
		return set_edit(x, list);
	STRS_EACH (item, x->add)
		strs_add(list, item);
	return 0;
}

/* Returns the KEY of "spread=KEY", or NULL with an error in `e`. */
static const char *pref_key(const char *text, struct err *e)
{
	const char *value = strchr(text, '=');

	if (!value) {
		(void)err_set(e, -EINVAL, "placement preference must be of the format \"%s\"",
			      "<strategy>=<arg>");
		return NULL;
	}
	if (strncmp(text, "spread=", 7) == 0)
		return value + 1;
	(void)err_set(e, -EINVAL, "unsupported placement preference %.*s", (int)(value - text),
		      text);
	return NULL;
}

static int preferences_edit(const struct list_edit *x, struct err *e)
{
	struct placement *p = SPEC_PART(x->task->placement);

	STRS_EACH (text, x->remove) {
		const char *key = pref_key(text, e);

		if (!key)
			return e->code;
		LIST_REMOVE_IF(placement_preference, old, &p->preferences,
			       old->spread && text_is(old->spread->descriptor, key));
	}
	STRS_EACH (text, x->add) {
		const char *key = pref_key(text, e);
		struct placement_preference *added;

		if (!key)
			return e->code;
		added = LIST_ADD(&p->preferences);
		SPEC_PART(added->spread)->descriptor = xstrdup(key);
	}
	return 0;
}

/* Removing "53/udp" matches that target port in any mode; "mode=host,target=53" only in that mode.
 */
static int ports_edit(const struct list_edit *x, struct err *e)
{
	struct endpoint_spec *s = SPEC_PART(x->spec->endpoint);

	STRS_EACH (text, x->remove) {
		struct endpoint_spec named = {0};
		bool any_mode = !strstr(text, "mode=");
		int rc = port_parse(text, &named, e);

		LIST_EACH (p, &named.ports)
			LIST_REMOVE_IF(port_config, old, &s->ports,
				       old->target == p->target && old->protocol == p->protocol &&
					       (any_mode || old->mode == p->mode));
		table_done(&endpoint_spec_table, &named);
		if (rc < 0)
			return rc;
	}
	STRS_EACH (text, x->add)
		if (port_parse(text, s, e) < 0)
			return e->code;
	return 0;
}

/* Gets the ID of the secret or config with exactly this name. The caller frees it. */
static int id_find(struct cli *c, const char *kind, const char *name, char **ret, struct err *e)
{
	auto_free char *route = xasprintf("/%ss/%%", kind);
	auto_buf path = CALL_PATH;
	struct secret s = {0};
	int rc;

	path_add(&path, route, name);
	rc = call_get(c, buf_text(&path), &secret_table, &s, e);
	if (rc == 0 && (!s.spec.name || strcmp(s.spec.name, name) != 0))
		rc = err_set(e, -ENOENT, "%s not found: %s", kind, name);
	if (rc == 0)
		*ret = xstrdup(s.o.id);
	table_done(&secret_table, &s);
	return rc;
}

/* Parses a --secret or --config value into a zeroed reference. The daemon expects IDs. */
static int file_resolve(struct cli *c, const char *kind, const char *text, char **ret_name,
			char **ret_id, struct file_target *ret, struct err *e)
{
	int rc = file_parse(text, ret_name, ret, e);

	return rc < 0 ? rc : id_find(c, kind, *ret_name, ret_id, e);
}

static int secrets_edit(const struct list_edit *x, struct err *e)
{
	struct container_spec *c = x->container;

	LIST_REMOVE_IF(secret_ref, old, &c->secrets, old->name && strs_has(x->remove, old->name));
	STRS_EACH (text, x->add) {
		struct secret_ref *r = LIST_ADD(&c->secrets);

		if (file_resolve(x->cli, "secret", text, &r->name, &r->id, SPEC_PART(r->file), e) <
		    0)
			return e->code;
	}
	return 0;
}

static int configs_edit(const struct list_edit *x, struct err *e)
{
	struct container_spec *c = x->container;

	LIST_REMOVE_IF(config_ref, old, &c->configs, old->name && strs_has(x->remove, old->name));
	STRS_EACH (text, x->add) {
		struct config_ref *r = LIST_ADD(&c->configs);

		if (file_resolve(x->cli, "config", text, &r->name, &r->id, SPEC_PART(r->file), e) <
		    0)
			return e->code;
	}
	return 0;
}

/* Gets the index of the network's attachment, or the count if none. Specs hold IDs or names. */
static int network_find(struct cli *c, const struct task_spec *t, const char *name, size_t *ret,
			struct err *e)
{
	auto_buf path = CALL_PATH;
	struct network_view n = {0};
	int rc;

	path_add(&path, "/networks/%", name);
	rc = call_get(c, buf_text(&path), &network_view_table, &n, e);
	for (*ret = 0; rc == 0 && *ret < t->networks.n; ++*ret) {
		const char *target = t->networks.v[*ret].target;

		if (text_is(target, n.id) || text_is(target, n.name))
			break;
	}
	table_done(&network_view_table, &n);
	return rc;
}

static int networks_edit(const struct list_edit *x, struct err *e)
{
	struct task_spec *t = x->task;
	size_t at;

	STRS_EACH (name, x->remove) {
		if (network_find(x->cli, t, name, &at, e) < 0)
			return e->code;
		if (at == t->networks.n)
			return err_set(e, -ENOENT, "the service is not attached to network %s",
				       name);
		LIST_REMOVE_IF(network_attachment, old, &t->networks, old == &t->networks.v[at]);
	}
	STRS_EACH (text, x->add) {
		struct network_attachment *added = LIST_ADD(&t->networks);

		if (network_parse(text, added, e) < 0)
			return e->code;
		if (x->create)
			continue;
		if (network_find(x->cli, t, added->target, &at, e) < 0)
			return e->code;
		if (at < t->networks.n - 1)
			return err_set(e, -EEXIST, "service is already attached to network %s",
				       added->target);
	}
	return 0;
}

/* Points `x` at the items of a list's flags. Returns whether there are any. */
static bool edit_select(struct list_edit *x, const struct flags *f, const char *name)
{
	static const struct strs none;
	auto_free char *add = xasprintf("%s-add", name), *remove = xasprintf("%s-rm", name);

	x->add = flag_list(f, x->create ? name : add);
	x->remove = x->create ? &none : flag_list(f, remove);
	return x->add->n || x->remove->n;
}

int service_lists_apply(struct cli *c, const struct flags *f, bool create, struct service_spec *s,
			struct err *e)
{
#define NO_ROW(...)
#define CUSTOM_ROW(function, name, ...) {(name), (function)},
	static const struct {
		const char *flag;
		int (*edit)(const struct list_edit *x, struct err *e);
	} custom[] = {SERVICE_LISTS(NO_ROW, CUSTOM_ROW)};
	struct list_edit x = {.cli = c,
			      .create = create,
			      .spec = s,
			      .task = &s->task,
			      .container = s->task.container};

	for (const struct service_setting *row = service_settings; row->flag; row++) {
		void *member = (char *)x.container + row->offset;

		if (row->type == SETTING_SET && edit_select(&x, f, row->flag))
			(void)set_edit(&x, member);
		else if (row->type == SETTING_MAP && edit_select(&x, f, row->flag))
			(void)map_edit(&x, member);
	}
	for (size_t i = 0; i < ARRAY_LEN(custom); i++)
		if (edit_select(&x, f, custom[i].flag) && custom[i].edit(&x, e) < 0)
			return e->code;
	return 0;
}
