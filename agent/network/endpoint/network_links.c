/*
 * Container links (--link). See network_links.h.
 */
#include "agent/network/endpoint/network_links.h"

#include <ctype.h>
#include <string.h>

#include "agent/network/endpoint/container.h"
#include "agent/network/endpoint/network_shared.h"
#include "agent/network/state/sandbox.h"
#include "base/limits/network/network.h"
#include "base/strset.h"

struct container_link {
	char name[DNS_NAME_TEXT];
	char alias[DNS_NAME_TEXT];
};

static bool link_word(const char *p, size_t n, char ret[DNS_NAME_TEXT])
{
	if (n == 0 || n >= DNS_NAME_TEXT)
		return false;
	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)p[i]) && !strchr("_.-", p[i]))
			return false;
	memcpy(ret, p, n);
	ret[n] = '\0';
	return true;
}

/* Parses "db", "db:alias", or the form that inspect shows, "/db:/web/alias". */
static bool link_parse(const char *text, struct container_link *ret)
{
	const char *name = text + (*text == '/');
	size_t n = strcspn(name, ":");
	const char *alias = name[n] ? name + n + 1 : name, *slash = strrchr(alias, '/');

	if (slash)
		alias = slash + 1;
	return link_word(name, n, ret->name) && link_word(alias, strlen(alias), ret->alias);
}

static bool link_leads_to(const char *text, const struct container_link *link,
			  const struct container *to)
{
	return strcmp(link->name, *text == '/' ? to->name : to->id) == 0;
}

/* Parses a stored link in the network "bridge". Returns its target, or NULL if that is gone. */
static struct container *link_target(struct engine *engine, const char *text,
				     struct container_link *ret)
{
	struct container *to;

	if (!link_parse(text, ret) || engine_container_find(engine, ret->name, &to, NULL) < 0)
		return NULL;
	return link_leads_to(text, ret, to) ? to : NULL;
}

int links_check(const struct strs *links, struct err *e)
{
	struct container_link link;

	if (links->n > LIMIT_CONTAINER_LINKS)
		return err_set(e, -EINVAL,
			       "more than %d links: use a user-defined network, where containers "
			       "find each other without links",
			       LIMIT_CONTAINER_LINKS);
	STRS_EACH (text, links)
		if (!link_parse(text, &link))
			return err_set(e, -EINVAL,
				       "bad format for links: \"%.100s\" is not NAME or NAME:ALIAS",
				       text);
	return 0;
}

static int bridge_links_resolve(struct networks *nets, struct container *c, struct err *e)
{
	LIST_EACH (text, &c->host.links) {
		struct container_link link;
		struct container *to;

		if (!link_parse(*text, &link) ||
		    shared_owner_find(nets->engine, link.name, &to, NULL) < 0)
			return err_set(e, -EINVAL,
				       "could not get container for %.255s: No such container "
				       "(HostConfig.Links)",
				       *text);
		if (!MAP_GET(&to->networks.endpoints, "bridge"))
			return err_set(
				e, -EINVAL,
				"Cannot link to /%s, as it does not belong to the default network",
				to->name);
		free(*text);
		*text = xasprintf("%s:%s", to->id, link.alias);
	}
	return 0;
}

int links_resolve(struct networks *nets, struct container *c, struct err *e)
{
	const char *mode = str_or_empty(c->host.network_mode);
	struct endpoint_settings *s = MAP_GET(&c->networks.endpoints, mode);
	int rc = links_check(&c->host.links, e);

	if (rc < 0 || !c->host.links.n)
		return rc;
	if (strcmp(mode, "bridge") == 0)
		return bridge_links_resolve(nets, c, e);
	if (!s || strcmp(mode, "host") == 0 || strcmp(mode, "none") == 0)
		return err_set(
			e, -EINVAL,
			"conflicting options: the network mode %.80s can't be used with links",
			mode);
	STRS_EACH (text, &c->host.links)
		if (!strs_has(&s->links, text))
			strs_add(&s->links, text);
	strs_done(&c->host.links);
	return links_check(&s->links, e);
}

void network_links_names(struct engine *engine, const struct container *c, struct strs *ret)
{
	struct container_link link;

	STRS_EACH (text, &c->host.links)
		if (*text == '/' ? link_parse(text, &link)
				 : link_target(engine, text, &link) != NULL)
			strs_add(ret, link.name);
}

void network_links_show(struct engine *engine, const struct container *c, struct strs *ret)
{
	STRS_EACH (text, &c->host.links) {
		struct container_link link;
		const struct container *to = link_target(engine, text, &link);

		if (to)
			*LIST_ADD(ret) = xasprintf("/%s:/%s/%s", to->name, c->name, link.alias);
		else if (*text == '/')
			strs_add(ret, text);
	}
}

void network_links_incoming(struct engine *engine, const struct container *c, struct strs *ret)
{
	const char *const keys[] = {c->id, c->name};
	struct container_link link;

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		MULTIMAP_EACH (each, engine_containers_by_link(engine), keys[i]) {
			struct container scratch;
			const struct container *from =
				engine_container_peek(engine, each->object, &scratch);

			STRS_EACH (text, &from->host.links)
				if (link_parse(text, &link) && link_leads_to(text, &link, c))
					*LIST_ADD(ret) =
						xasprintf("/%s/%s", from->name, link.alias);
		}
}

struct container *engine_container_by_link(struct engine *engine, const char *name)
{
	const char *slash = strrchr(name, '/');
	auto_free char *parent = slash ? xstrndup(name, (size_t)(slash - name)) : NULL;
	struct container *from;

	if (!slash || engine_container_find(engine, parent, &from, NULL) < 0)
		return NULL;
	STRS_EACH (text, &from->host.links) {
		struct container_link link;
		struct container *to = link_target(engine, text, &link);

		if (to && strcmp(link.alias, slash + 1) == 0)
			return to;
	}
	return NULL;
}

int network_links_without(const struct container *c, const char *alias, struct strs *ret,
			  struct err *err)
{
	struct container_link link;

	STRS_EACH (text, &c->host.links)
		if (!link_parse(text, &link) || strcmp(link.alias, alias) != 0)
			strs_add(ret, text);
	if (ret->n < c->host.links.n)
		return 0;
	strs_done(ret);
	return err_set(err, -ENOENT,
		       "container %s has no link %.255s in the network \"bridge\": `inspect` lists "
		       "its links under HostConfig.Links",
		       c->name, alias);
}

void network_link_removed(struct engine *engine, const struct container *c, const char *alias)
{
	struct net_sandbox *sandbox = sandbox_find(engine_networks_of(engine), c->id);

	if (sandbox)
		strs_add(&sandbox->unlinked, alias);
}

void links_each(struct networks *nets, const struct container *c, links_fn *fn, void *arg)
{
	STRS_EACH (text, &c->host.links) {
		struct container_link link;
		const struct container *to = link_target(nets->engine, text, &link);
		const struct net_sandbox *sandbox = to ? sandbox_find(nets, to->id) : NULL;

		for (size_t i = 0; sandbox && i < sandbox->eps.n; i++)
			if (strcmp(sandbox->eps.v[i]->net->pub.name, "bridge") == 0)
				fn(arg, link.alias, to, sandbox->eps.v[i]);
	}
}

static char *link_lower(char *text)
{
	for (char *p = text; *p; p++)
		*p = (char)tolower((unsigned char)*p);
	return text;
}

void sandbox_links_set(struct net_sandbox *sandbox, const struct container *c)
{
	struct container_link link;

	strmap_done(&sandbox->links);
	LIST_EACH (s, &c->networks.endpoints)
		STRS_EACH (text, &s->value.links) {
			auto_free char *key = NULL;

			if (!link_parse(text, &link))
				continue;
			key = xasprintf("%s/%s", str_or_empty(s->value.network),
					link_lower(link.alias));
			strmap_set(&sandbox->links, key, link_lower(link.name));
		}
}

void links_refresh(struct networks *nets, const struct container *c)
{
	const char *const keys[] = {c->id, c->name};

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		MULTIMAP_EACH (each, engine_containers_by_link(nets->engine), keys[i]) {
			const struct net_sandbox *sandbox = sandbox_find(nets, each->object);
			struct container *from;

			if (sandbox && sandbox->netns >= 0 &&
			    engine_container_find(nets->engine, each->object, &from, NULL) == 0)
				nets->outdated(nets->engine, from);
		}
}

/* Environment variables */

struct link_env {
	const struct container *c;
	struct strs *env;
	struct strset names; /* the names of the variables in `env` */
};

/* Adds a variable unless it exists. Only `prefix` is converted to uppercase. */
static void link_env_add(struct link_env *x, const char *prefix, const char *rest,
			 const char *value)
{
	auto_free char *line = xasprintf("%s%s=%s", prefix, rest, value);

	for (size_t i = 0; prefix[i]; i++)
		line[i] = (char)(line[i] == '-' ? '_' : toupper((unsigned char)line[i]));
	if (strset_add(&x->names, line, strcspn(line, "=")))
		*LIST_ADD(x->env) = TAKE_PTR(line);
}

/* `port` has the form "80/tcp". */
static void link_env_port(struct link_env *x, const char *alias, const char *address,
			  const char *port, bool lowest)
{
	size_t n = strcspn(port, "/");
	const char *protocol = port[n] ? port + n + 1 : "tcp";
	auto_free char *number = xstrndup(port, n);
	auto_free char *prefix = xasprintf("%s_PORT_%s_%s", alias, number, protocol);
	auto_free char *url = xasprintf("%s://%s:%s", protocol, address, number);

	if (lowest)
		link_env_add(x, alias, "_PORT", url);
	link_env_add(x, prefix, "", url);
	link_env_add(x, prefix, "_ADDR", address);
	link_env_add(x, prefix, "_PORT", number);
	link_env_add(x, prefix, "_PROTO", protocol);
}

static void link_env_of(void *arg, const char *alias, const struct container *to,
			const struct net_ep *ep)
{
	struct link_env *x = arg;
	const struct strs *ports = &to->config.exposed_ports;
	auto_free char *name = xasprintf("/%s/%s", x->c->name, alias);
	size_t n = MIN_OF(ports->n, (size_t)LIMIT_LINK_PORTS), lowest = 0;
	char address[NET_IP_TEXT];

	(void)net_ip_format(&ep->ip[0].ip, address);
	for (size_t i = 1; i < n; i++)
		if (strtoul(ports->v[i], NULL, 10) < strtoul(ports->v[lowest], NULL, 10))
			lowest = i;
	for (size_t i = 0; i < n; i++)
		link_env_port(x, alias, address, ports->v[i], i == lowest);
	link_env_add(x, alias, "_NAME", name);
	STRS_EACH (line, &to->config.env) {
		int len = (int)strcspn(line, "=");
		auto_free char *key = xasprintf("_ENV_%.*s", len, line);

		if (line[len] && strcmp(key, "_ENV_HOME") != 0 && strcmp(key, "_ENV_PATH") != 0)
			link_env_add(x, alias, key, line + len + 1);
	}
}

void network_links_env(struct engine *engine, const struct container *c, struct strs *env)
{
	struct link_env x = {.c = c, .env = env};

	STRS_EACH (line, env)
		if (strchr(line, '='))
			(void)strset_add(&x.names, line, strcspn(line, "="));
	links_each(engine_networks_of(engine), c, link_env_of, &x);
	strset_done(&x.names);
}
