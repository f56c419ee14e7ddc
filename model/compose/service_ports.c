/*
 * A service's ports, in their short and long syntax.
 *
 * A service's port has no host address, so the addresses go into the label shoal.publish.on.
 * An explicit 0.0.0.0 or :: goes into the stack's `opened` instead: it ends a restriction that the
 * service has, but must not override the swarm's default.
 */
#include <string.h>

#include "base/addr.h"
#include "base/limits/network/balancer.h"
#include "base/limits/swarm/resources.h"
#include "base/mem.h"
#include "base/parse.h"
#include "base/str.h"
#include "model/compose/stack_impl.h"
#include "model/value/labels.h"

/* One item of `ports`. */
struct port_item {
	struct port_config port; /* the first of a range */
	uint32_t more;           /* the ports after it */
	struct net_ip ip;        /* family 0: all addresses */
	bool wildcard;           /* the file says so, with 0.0.0.0 or :: */
};

struct port_items {
	struct port_item *v;
	size_t n;
};

#define ITEM(data) ((struct port_item *)(data))

static bool range_read(const char *text, uint16_t *first, uint16_t *last)
{
	return port_range_parse(text, NULL, first, last) == 0 && *first;
}

/* An empty address, as an unset variable leaves it, means all addresses. */
static bool address_read(const char *text, struct port_item *ret)
{
	size_t n = strlen(text);
	auto_free char *bare =
		*text == '[' && text[n - 1] == ']' ? xstrndup(text + 1, n - 2) : xstrdup(text);

	if (n && net_ip_parse(bare, &ret->ip) < 0)
		return false;
	ret->wildcard = n && net_ip_equal(&ret->ip, &(struct net_ip){.family = ret->ip.family});
	if (ret->wildcard)
		ret->ip = (struct net_ip){0};
	return true;
}

/* Removes the last field of `text` with its colon, and returns it. The caller frees it. */
static char *field_take(char *text)
{
	char *colon = strrchr(text, ':'), *field = xstrdup(colon ? colon + 1 : text);

	*(colon ? colon : text) = '\0';
	return field;
}

/* Parses "[[IP:]PUBLISHED:]TARGET[/PROTOCOL]", where each port may be a range. */
static void short_read(struct compose_project *p, const struct compose_node *n,
		       struct port_item *ret)
{
	const char *slash = strchr(n->text, '/');
	auto_free char *text = xstrndup(n->text, strcspn(n->text, "/"));
	auto_free char *target = field_take(text);
	auto_free char *published = field_take(text);
	uint16_t t1, t2, p1 = 0, p2 = 0;

	if (!range_read(target, &t1, &t2) || (*published && !range_read(published, &p1, &p2)) ||
	    (p1 && p2 - p1 != t2 - t1) || !address_read(text, ret) ||
	    (slash && port_protocol_parse(slash + 1, &ret->port.protocol) < 0)) {
		compose_problem(p, n,
				"invalid port %.60s: it must be [[IP:]PUBLISHED:]TARGET[/PROTOCOL]",
				n->text);
		return;
	}
	ret->port.target = t1;
	ret->port.published = p1;
	ret->more = (uint32_t)(t2 - t1);
}

static STACK_KEY(port_number)
{
	struct port_config *port = &ITEM(data)->port;
	int64_t v = 0;

	compose_number(p, n, 1, 65535, &v);
	*(*n->key == 't' ? &port->target : &port->published) = (uint32_t)v;
}

static STACK_KEY(port_protocol)
{
	if (n->type != COMPOSE_TEXT || port_protocol_parse(n->text, &ITEM(data)->port.protocol) < 0)
		compose_problem(p, n, "protocol must be tcp, udp or sctp");
}

static STACK_KEY(port_mode)
{
	static const char *const names[] = {"ingress", "host"};
	size_t i = 0;

	compose_choice(p, n, names, ARRAY_LEN(names), &i);
	ITEM(data)->port.mode = i ? PUBLISH_HOST : PUBLISH_INGRESS;
}

static STACK_KEY(port_name)
{
	compose_text(p, n, &ITEM(data)->port.name);
}

static STACK_KEY(port_host_ip)
{
	auto_free char *text = NULL;

	compose_text(p, n, &text);
	if (text && !address_read(text, ITEM(data)))
		compose_problem(p, n, "host_ip must be an IP address, not %.60s", text);
}

/* Accepts a hint that no part of Compose or Shoal acts on. */
static STACK_KEY(port_hint)
{
}

static const struct compose_key port_keys[] = {
	{.name = "target", .fn = port_number},     {.name = "published", .fn = port_number},
	{.name = "protocol", .fn = port_protocol}, {.name = "mode", .fn = port_mode},
	{.name = "name", .fn = port_name},         {.name = "app_protocol", .fn = port_hint},
	{.name = "host_ip", .fn = port_host_ip},
};

static void long_read(struct compose_project *p, const struct compose_node *n,
		      struct port_item *ret)
{
	compose_keys(p, n, port_keys, ARRAY_LEN(port_keys), ret);
	if (!ret->port.target)
		compose_problem(p, n, "a port must have a target");
	if (ret->ip.family && ret->port.mode == PUBLISH_HOST)
		compose_problem(p, n,
				"a port with mode: host is open on all of a node's addresses; "
				"remove the mode or host_ip");
}

/* Returns whether an earlier item has these ports, as with 127.0.0.1:80:80 and [::1]:80:80. */
static bool item_repeats(const struct port_items *all, const struct port_item *item)
{
	for (const struct port_item *o = all->v; o < item && item->port.published; o++)
		if (o->ip.family && item->ip.family && o->more == item->more &&
		    table_equal(&port_config_table, &o->port, &item->port))
			return true;
	return false;
}

/* Returns the address of all ports in the routing mesh, or NULL if they differ. */
static const struct net_ip *common_address(const struct port_items *all)
{
	const struct net_ip *ip = NULL;

	LIST_EACH (item, all) {
		if (item->port.mode == PUBLISH_HOST)
			continue;
		if (ip && !net_ip_equal(ip, &item->ip))
			return NULL;
		ip = &item->ip;
	}
	return ip;
}

/* Writes an entry for each run of consecutive ports that have an address. */
static void entries_write(struct compose_project *p, const struct compose_node *n,
			  const struct port_items *all, struct buf *ret)
{
	for (size_t i = 0, entries = 0; i < all->n; i++) {
		const struct port_item *item = &all->v[i];
		uint32_t last = item->port.published + item->more;
		bool six = item->ip.family == AF_INET6;
		char ip[NET_IP_TEXT];

		if (!item->ip.family)
			continue;
		if (!item->port.published)
			compose_problem(p, n->v[i],
					"a port whose address differs from that of the others "
					"needs a published number");
		if (entries++ == LIMIT_PUBLISH_ON)
			compose_problem(p, n->v[i],
					"at most %u ports or ranges can have an address of their "
					"own; give all ports the same one",
					LIMIT_PUBLISH_ON);
		while (i + 1 < all->n && all->v[i + 1].port.published == last + 1 &&
		       all->v[i + 1].port.protocol == item->port.protocol &&
		       net_ip_equal(&all->v[i + 1].ip, &item->ip))
			last += all->v[++i].more + 1;
		buf_addf(ret, "%s%s%s%s:%u", ret->len ? "," : "", six ? "[" : "",
			 net_ip_format(&item->ip, ip), six ? "]" : "", item->port.published);
		if (last > item->port.published)
			buf_addf(ret, "-%u", last);
		buf_addf(ret, "/%s", port_protocol_name(item->port.protocol));
	}
}

static void label_fill(struct compose_project *p, const struct compose_node *n,
		       const struct port_items *all, struct service_maker *m)
{
	auto_buf value = BUF_INIT(LIMIT_PUBLISH_ON * (NET_IP_TEXT + sizeof "[]:65535-65535/sctp,"));
	const struct net_ip *common = common_address(all);
	struct strmap given = {0};
	char ip[NET_IP_TEXT];

	if (common && common->family)
		buf_adds(&value, net_ip_format(common, ip));
	else
		entries_write(p, n, all, &value);
	if (!value.len)
		return;
	compose_strmap(p, compose_get(compose_get(m->node, "deploy"), "labels"), &given);
	if (strmap_get(&given, PUBLISH_ON_LABEL))
		compose_problem(p, n,
				"the label " PUBLISH_ON_LABEL
				" is also set; use either the label or addresses in ports");
	strmap_done(&given);
	strmap_set(&m->spec->labels, PUBLISH_ON_LABEL, buf_text(&value));
}

static void item_expand(const struct port_item *item, struct endpoint_spec *ret)
{
	for (uint32_t i = 0; i <= item->more; i++) {
		struct port_config *port = LIST_ADD(&ret->ports);

		table_copy(&port_config_table, port, &item->port);
		port->target += i;
		if (port->published)
			port->published += i;
	}
}

/* Adds the item's ports to the service's entry in the stack's `opened`. */
static void opened_add(struct service_maker *m, const struct port_item *item)
{
	struct stack *s = m->stack;

	if (!s->opened.n || !str_same(s->opened.v[s->opened.n - 1].name, m->spec->name))
		*LIST_ADD(&s->opened) =
			(struct service_spec){.name = xstrdup(m->spec->name),
					      .endpoint = xcalloc(1, sizeof(struct endpoint_spec))};
	item_expand(item, s->opened.v[s->opened.n - 1].endpoint);
}

static bool is_on_host_network(const struct service_maker *m)
{
	const struct compose_node *mode = stack_network_mode(m->node);

	return mode && mode->type == COMPOSE_TEXT && strcmp(mode->text, "host") == 0;
}

/* On the host's network, each port is open on all of the node's addresses, under its own number. */
static void host_network_port_check(struct compose_project *p, const struct compose_node *n,
				    const struct port_item *item)
{
	if (item->ip.family || (item->port.published && item->port.published != item->port.target))
		compose_problem(p, n,
				"with network_mode: host, an entry of ports is not supported if it "
				"has an address or changes the number; remove ports or "
				"network_mode");
}

STACK_KEY(stack_ports)
{
	struct service_maker *m = data;
	struct endpoint_spec *endpoint = m->spec->endpoint;
	const bool on_host = is_on_host_network(m);
	struct port_items all = {0};

	if (n->type != COMPOSE_LIST) {
		compose_problem(p, n, "ports must be a list");
		return;
	}
	for (size_t i = 0; i < n->n; i++) {
		struct port_item *item = LIST_ADD(&all);

		if (n->v[i]->type == COMPOSE_TEXT)
			short_read(p, n->v[i], item);
		else
			long_read(p, n->v[i], item);
		if (on_host)
			host_network_port_check(p, n->v[i], item);
		if (on_host || item_repeats(&all, item))
			continue;
		if (endpoint->ports.n + item->more >= LIMIT_SERVICE_PORTS) {
			compose_problem(p, n->v[i],
					"a service can have at most %u ports; publish fewer, or "
					"use network_mode: host, where all ports are open",
					LIMIT_SERVICE_PORTS);
			break;
		}
		item_expand(item, endpoint);
		if (item->wildcard)
			opened_add(m, item);
	}
	if (!on_host)
		label_fill(p, n, &all, m);
	LIST_EACH (item, &all)
		table_done(&port_config_table, &item->port);
	free(all.v);
}
