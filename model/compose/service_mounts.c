/*
 * A service's mounts, networks, secrets and configs, in their short and long syntax.
 */
#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "model/compose/ship.h"
#include "model/compose/stack_impl.h"
#include "model/service/tmpfs.h"

#define MAKER(data) ((struct service_maker *)(data))

/* Mounts */

/* Fills in the name, labels and driver from the volume's top-level declaration. */
static void volume_fill(struct compose_project *p, struct service_maker *m,
			const struct compose_node *at, struct mount *mount)
{
	const struct compose_node *declared;
	char *name;

	if (!mount->source || !*mount->source)
		return;
	declared = compose_get(compose_get(p->root, "volumes"), mount->source);
	name = stack_name_of(p, m->stack, "volumes", mount->source, at);
	if (!name)
		return;
	free(mount->source);
	mount->source = name;
	if (!mount->volume)
		mount->volume = xcalloc(1, sizeof *mount->volume);
	if (stack_is_external(p, declared)) { /* see mount_is_external() */
		if (mount->volume->labels.n)
			compose_problem(p, at, "labels cannot be used with an external volume");
		return;
	}
	compose_strmap(p, compose_get(declared, "labels"), &mount->volume->labels);
	strmap_set(&mount->volume->labels, STACK_LABEL, m->stack->name);
	if (!compose_get(declared, "driver") && !compose_get(declared, "driver_opts"))
		return;
	mount->volume->driver = xcalloc(1, sizeof *mount->volume->driver);
	compose_text(p, compose_get(declared, "driver"), &mount->volume->driver->name);
	compose_strmap(p, compose_get(declared, "driver_opts"), &mount->volume->driver->options);
}

static void mount_option(struct compose_project *p, const struct compose_node *n, struct mount *m,
			 const char *option)
{
	static const char *const propagations[] = {"rprivate", "private", "rshared",
						   "shared",   "rslave",  "slave"};
	/* Ignored: the default, Docker Desktop's consistency modes and SELinux relabelling. */
	static const char *const nothing[] = {"rw", "cached", "delegated", "consistent", "z", "Z"};

	if (strcmp(option, "ro") == 0) {
		m->read_only = true;
		return;
	}
	if (strcmp(option, "nocopy") == 0) {
		if (!m->volume)
			m->volume = xcalloc(1, sizeof *m->volume);
		m->volume->no_copy = true;
		return;
	}
	for (size_t i = 0; i < ARRAY_LEN(propagations); i++)
		if (strcmp(option, propagations[i]) == 0) {
			if (!m->bind)
				m->bind = xcalloc(1, sizeof *m->bind);
			str_set(&m->bind->propagation, option);
			return;
		}
	for (size_t i = 0; i < ARRAY_LEN(nothing); i++)
		if (strcmp(option, nothing[i]) == 0)
			return;
	compose_problem(p, n, "volume %.60s: unknown option %.20s", n->text, option);
}

/* Makes the source of a bind mount absolute, or leaves a relative one to relative.c. */
static void bind_resolve(struct compose_project *p, struct service_maker *m,
			 const struct compose_node *n, struct mount *mount)
{
	auto_free char *text = NULL;
	bool lacks_home;

	if (compose_source_is_relative(mount->source)) {
		*LIST_ADD(&m->stack->pending) =
			(struct stack_pending){n, m->stack->services.n - 1, m->c->mounts.n - 1};
		return;
	}
	text = mount->source;
	mount->source = compose_path(p, n, text);
	lacks_home = *text == '~' && !strmap_get(&p->vars, "HOME");
	if (lacks_home || *mount->source != '/')
		compose_problem(p, n, "cannot resolve the bind source %s: %s; use an absolute path",
				text,
				lacks_home ? "the variable HOME is not set"
					   : "its directory is not absolute");
}

/* Parses "[SOURCE:]TARGET[:OPTIONS]". A source that starts with '/', '.' or '~' is a host path. */
static void mount_short(struct compose_project *p, const struct compose_node *n, struct mount *m)
{
	auto_free char *text = xstrdup(n->text);
	char *colon = strchr(text, ':');
	char *options = colon ? strchr(colon + 1, ':') : NULL;
	char *save = NULL;
	bool path = colon && (*text == '/' || *text == '.' || *text == '~');

	if (colon)
		*colon++ = 0;
	if (options)
		*options++ = 0;
	m->type = xstrdup(path ? "bind" : "volume");
	m->target = xstrdup(colon ? colon : text);
	if (colon)
		m->source = xstrdup(text);
	for (char *o = options ? strtok_r(options, ",", &save) : NULL; o;
	     o = strtok_r(NULL, ",", &save))
		mount_option(p, n, m, o);
}

#define MOUNT(data) ((struct mount *)(data))

static STACK_KEY(mount_text)
{
	struct mount *m = data;

	compose_text(p, n,
		     strcmp(n->key, "type") == 0     ? &m->type
		     : strcmp(n->key, "source") == 0 ? &m->source
		     : strcmp(n->key, "target") == 0 ? &m->target
						     : &m->consistency);
}

static STACK_KEY(mount_read_only)
{
	compose_bool(p, n, &MOUNT(data)->read_only);
}

static STACK_KEY(bind_propagation)
{
	compose_text(p, n, &MOUNT(data)->bind->propagation);
}

static STACK_KEY(bind_create)
{
	compose_bool(p, n, &MOUNT(data)->bind->create_mountpoint);
}

/* Sets whether submounts are included, and whether read-only applies to them too. */
static STACK_KEY(bind_recursive)
{
	static const char *const names[] = {"enabled", "disabled", "writable", "readonly"};
	struct mount_bind *b = MOUNT(data)->bind;
	size_t i = 0;

	compose_choice(p, n, names, ARRAY_LEN(names), &i);
	b->non_recursive = i == 1;
	b->read_only_non_recursive = i == 2;
	b->read_only_force_recursive = i == 3;
}

static STACK_KEY(mount_bind)
{
	static const struct compose_key keys[] = {
		{.name = "propagation", .fn = bind_propagation},
		{.name = "create_host_path", .fn = bind_create},
		{.name = "recursive", .fn = bind_recursive},
		{.name = "selinux", .plain = "z", .why = "mounts cannot be relabelled"},
	};

	MOUNT(data)->bind = xcalloc(1, sizeof *MOUNT(data)->bind);
	compose_keys(p, n, keys, ARRAY_LEN(keys), data);
}

static STACK_KEY(volume_nocopy)
{
	compose_bool(p, n, &MOUNT(data)->volume->no_copy);
}

static STACK_KEY(volume_subpath)
{
	compose_text(p, n, &MOUNT(data)->volume->subpath);
}

static STACK_KEY(volume_labels)
{
	compose_strmap(p, n, &MOUNT(data)->volume->labels);
}

static STACK_KEY(mount_volume)
{
	static const struct compose_key keys[] = {
		{.name = "nocopy", .fn = volume_nocopy},
		{.name = "subpath", .fn = volume_subpath},
		{.name = "labels", .fn = volume_labels},
	};

	MOUNT(data)->volume = xcalloc(1, sizeof *MOUNT(data)->volume);
	compose_keys(p, n, keys, ARRAY_LEN(keys), data);
}

static STACK_KEY(tmpfs_size)
{
	compose_bytes(p, n, &MOUNT(data)->tmpfs->size_bytes);
}

static STACK_KEY(tmpfs_mode)
{
	compose_mode(p, n, &MOUNT(data)->tmpfs->mode);
}

static STACK_KEY(mount_tmpfs)
{
	static const struct compose_key keys[] = {
		{.name = "size", .fn = tmpfs_size},
		{.name = "mode", .fn = tmpfs_mode},
	};

	MOUNT(data)->tmpfs = xcalloc(1, sizeof *MOUNT(data)->tmpfs);
	compose_keys(p, n, keys, ARRAY_LEN(keys), data);
}

static STACK_KEY(image_subpath)
{
	compose_text(p, n, &MOUNT(data)->image->subpath);
}

static STACK_KEY(mount_image)
{
	static const struct compose_key keys[] = {{.name = "subpath", .fn = image_subpath}};

	MOUNT(data)->image = xcalloc(1, sizeof *MOUNT(data)->image);
	compose_keys(p, n, keys, ARRAY_LEN(keys), data);
}

static const struct compose_key mount_keys[] = {
	{.name = "type", .fn = mount_text},           {.name = "source", .fn = mount_text},
	{.name = "target", .fn = mount_text},         {.name = "consistency", .fn = mount_text},
	{.name = "read_only", .fn = mount_read_only}, {.name = "bind", .fn = mount_bind},
	{.name = "volume", .fn = mount_volume},       {.name = "tmpfs", .fn = mount_tmpfs},
	{.name = "image", .fn = mount_image},
};

static void mount_long(struct compose_project *p, const struct compose_node *n, struct mount *m)
{
	static const char *const types[] = {"volume", "bind", "tmpfs", "image"};
	size_t type = 0;

	compose_keys(p, n, mount_keys, ARRAY_LEN(mount_keys), m);
	compose_choice(p, compose_get(n, "type"), types, ARRAY_LEN(types), &type);
	if (!m->type || !m->target)
		compose_problem(p, n, "a volume must have a type and a target");
	if (type == 1 && !str_is_set(m->source))
		compose_problem(p, n, "a bind mount must have a source");
}

static bool entry_repeats(const struct compose_node *list, size_t i)
{
	for (size_t k = 0; k < i; k++)
		if (compose_equal(list->v[k], list->v[i]))
			return true;
	return false;
}

STACK_KEY(stack_volumes)
{
	struct service_maker *m = data;

	if (n->type != COMPOSE_LIST)
		compose_problem(p, n, "volumes must be a list");
	for (size_t i = 0; n->type == COMPOSE_LIST && i < n->n; i++) {
		struct mount *mount;

		if (entry_repeats(n, i))
			continue;
		mount = LIST_ADD(&m->c->mounts);
		if (n->v[i]->type == COMPOSE_TEXT)
			mount_short(p, n->v[i], mount);
		else
			mount_long(p, n->v[i], mount);
		if (mount->type && strcmp(mount->type, "volume") == 0)
			volume_fill(p, m, n->v[i], mount);
		else if (str_same(mount->type, "bind") && mount->source)
			bind_resolve(p, m, n->v[i], mount);
	}
}

STACK_KEY(stack_tmpfs)
{
	struct strs paths = {0};

	compose_strs(p, n, &paths);
	STRS_EACH (path, &paths) {
		struct mount *mount = LIST_ADD(&MAKER(data)->c->mounts);
		char *options = strchr(path, ':');
		struct err e = ERR_INIT;

		if (options)
			*options++ = 0;
		mount->type = xstrdup("tmpfs");
		mount->target = xstrdup(path);
		if (options && mount_tmpfs_parse(options, mount, &e) < 0)
			compose_problem(p, n, "tmpfs: %.60s: %s", path, err_text(&e));
	}
	strs_done(&paths);
}

/* Networks */

static STACK_KEY(network_aliases)
{
	compose_strs(p, n, &((struct network_attachment *)data)->aliases);
}

static STACK_KEY(network_options)
{
	compose_strmap(p, n, &((struct network_attachment *)data)->driver_opts);
}

#define ADDRESS "addresses are assigned to each task automatically"

static const struct compose_key network_keys[] = {
	{.name = "aliases", .fn = network_aliases},
	{.name = "driver_opts", .fn = network_options},
	{.name = "ipv4_address", .why = ADDRESS},
	{.name = "ipv6_address", .why = ADDRESS},
	{.name = "link_local_ips", .why = ADDRESS},
	{.name = "mac_address", .why = ADDRESS},
	{.name = "priority", .plain = "0", .why = "a task's networks have no priorities"},
	{.name = "gw_priority", .plain = "0", .why = "a task's networks have no priorities"},
	{.name = "interface_name", .why = "the node names a task's interfaces"},
};

static void mounts_network_add(struct compose_project *p, struct service_maker *m, const char *key,
			       const struct compose_node *n)
{
	char *name = stack_name_of(p, m->stack, "networks", key, n);
	struct network_attachment *at;

	if (!name)
		return;
	at = LIST_ADD(&m->spec->task.networks);
	at->target = name;
	compose_keys(p, n, network_keys, ARRAY_LEN(network_keys), at);
	/* The node's built-in networks do not support aliases. */
	if (!network_is_predefined(name) && !strs_has(&at->aliases, m->node->key))
		strs_add(&at->aliases, m->node->key);
}

const struct compose_node *stack_network_mode(const struct compose_node *service)
{
	const struct compose_node *n = compose_get(service, "network_mode");

	return n && (n->type == COMPOSE_TEXT ? *n->text != 0 : n->n > 0) ? n : NULL;
}

/* Warns if several of the service's tasks can run on a node, and compete for its ports. */
static void host_ports_warn(struct compose_project *p, const struct service_maker *m,
			    const struct compose_node *n)
{
	const struct service_spec *s = m->spec;
	const struct replicated_mode *mode = s->mode.replicated;
	const char *order = s->update ? str_or_empty(s->update->order) : "";

	if (strcmp(order, "start-first") == 0)
		compose_warn(p, n,
			     "with network_mode: host and start-first, a new task cannot listen on "
			     "the old one's ports; use stop-first");
	if (mode && mode->replicas && *mode->replicas > 1 &&
	    !(s->task.placement && s->task.placement->max_replicas == 1))
		compose_warn(p, n,
			     "with network_mode: host, replicas on one node cannot listen on the "
			     "same port; set deploy.placement.max_replicas_per_node to 1");
}

/* Attaches the service to the built-in network that `network_mode` names. */
static void network_mode_add(struct compose_project *p, struct service_maker *m,
			     const struct compose_node *n)
{
	auto_free char *mode = NULL;

	compose_text(p, n, &mode);
	if (!mode)
		return;
	if (strcmp(mode, "default") == 0)
		str_set(&mode, "bridge");
	if (strcmp(mode, "host") == 0)
		host_ports_warn(p, m, n);
	if (!network_is_predefined(mode))
		compose_problem(p, n,
				"network_mode is not supported with \"%.64s\": use host or bridge, "
				"or list networks",
				mode);
	else if (m->spec->task.networks.n)
		compose_problem(p, n, "network_mode and networks exclude each other; remove one");
	else
		LIST_ADD(&m->spec->task.networks)->target = TAKE_PTR(mode);
}

STACK_KEY(stack_service_networks)
{
	struct service_maker *m = data;
	const struct compose_node *mode = stack_network_mode(m->node);

	if (n && n->type == COMPOSE_TEXT)
		compose_problem(p, n, "networks must be a list or a map");
	for (size_t i = 0; n && n->type == COMPOSE_MAP && i < n->n; i++)
		mounts_network_add(p, m, n->v[i]->key, n->v[i]);
	if (mode)
		network_mode_add(p, m, mode);
	else if (!n || !n->n)
		mounts_network_add(p, m, "default", NULL);
}

/* Secrets and configs. Their IDs are resolved at deploy time, once they exist. */

struct grant {
	char *source;
	struct file_target file;
};

static STACK_KEY(grant_text)
{
	struct grant *g = data;

	compose_text(p, n,
		     strcmp(n->key, "source") == 0   ? &g->source
		     : strcmp(n->key, "target") == 0 ? &g->file.name
		     : strcmp(n->key, "uid") == 0    ? &g->file.uid
						     : &g->file.gid);
}

static STACK_KEY(grant_mode)
{
	compose_mode(p, n, &((struct grant *)data)->file.mode);
}

/* Parses one entry. Returns false and records a problem if it has no source. */
static bool grant_read(struct compose_project *p, const struct compose_node *n, struct grant *g)
{
	static const struct compose_key keys[] = {
		{.name = "source", .fn = grant_text}, {.name = "target", .fn = grant_text},
		{.name = "uid", .fn = grant_text},    {.name = "gid", .fn = grant_text},
		{.name = "mode", .fn = grant_mode},
	};

	g->file.mode = 0444;
	if (n->type == COMPOSE_TEXT)
		g->source = xstrdup(n->text);
	else
		compose_keys(p, n, keys, ARRAY_LEN(keys), g);
	if (!g->source) {
		compose_problem(p, n, "an entry must have a source");
		return false;
	}
	if (!g->file.name)
		g->file.name = xstrdup(g->source);
	if (!g->file.uid)
		g->file.uid = xstrdup("0");
	if (!g->file.gid)
		g->file.gid = xstrdup("0");
	return true;
}

static void mounts_grants(struct compose_project *p, const struct compose_node *n, void *data,
			  bool secret)
{
	struct service_maker *m = data;

	if (n->type != COMPOSE_LIST)
		compose_problem(p, n, "%s must be a list", n->key);
	for (size_t i = 0; n->type == COMPOSE_LIST && i < n->n; i++) {
		struct grant g = {0};
		char *name = grant_read(p, n->v[i], &g)
				     ? stack_name_of(p, m->stack, n->key, g.source, n->v[i])
				     : NULL;

		if (name && secret) {
			struct secret_ref *r = LIST_ADD(&m->c->secrets);

			r->name = name;
			r->file = xmemdup(&g.file, sizeof g.file);
		} else if (name) {
			struct config_ref *r = LIST_ADD(&m->c->configs);

			r->name = name;
			r->file = xmemdup(&g.file, sizeof g.file);
		} else {
			table_done(&file_target_table, &g.file);
		}
		free(g.source);
	}
}

STACK_KEY(stack_service_secrets)
{
	mounts_grants(p, n, data, true);
}

STACK_KEY(stack_service_configs)
{
	mounts_grants(p, n, data, false);
}
