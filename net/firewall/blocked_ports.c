/*
 * Evaluates the host's input, prerouting and output chains for a listener. See blocked_ports.h.
 */
#include "net/firewall/blocked_ports.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/limits/network/listeners.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/table/table.h"
#include "net/firewall/foreign_firewall.h"
#include "net/firewall/iptables_rules.h"
#include "net/firewall/listing.h"
#include "net/firewall/verdict.h"
#include "net/kernel/probe.h"

#define PORTS_TEXT 32
#define PATHS_TEXT "the proxy's connections to services"
#define ZONE_CHAIN \
	"filter_IN_" /* firewalld puts the open ports of a zone into filter_IN_ZONE_allow */

/* The host's rules. Each table is read when it is first needed, because it may be large. */
struct host_rules {
	json_t *chains;      /* of nftables, without their rules */
	json_t *tables;      /* the objects of each table of nftables, by family and name */
	struct err error;    /* why such a table could not be read */
	json_t *iptables[2]; /* for IPv4 and IPv6; an empty array if they cannot be listed */
	bool legacy;
};

struct examination {
	struct host_rules *host;
	const struct net_listener *listener; /* its second port may be 0 */
	const char *protocol;
	bool published;  /* only the input chains count */
	bool *uncertain; /* is set if a chain may drop connections on the uplink; may be NULL */
	unsigned *last_alike;                /* see struct verdict_packet */
	struct net_link_addresses addresses; /* at which other hosts reach the listener */
	char uplink[NET_IFNAME_MAX];         /* "" if none of them is on the default route's link */
	uint8_t family;                      /* that is being examined */
	/* The results. A mask of ports has a bit for each index in listener->ports. */
	unsigned blocked[2]; /* masks for IPv4 and IPv6 */
	bool paths_blocked;  /* an output chain drops the connections to tasks */
	struct strs firewalls, commands;
	bool unsaved; /* a command does not outlast a reboot */
};

static bool chain_has(const json_t *chain, const char *key, const char *value)
{
	return strcmp(verdict_text(chain, key), value) == 0;
}

static enum verdict chain_verdict(const struct examination *x, const json_t *rules,
				  const json_t *chain, const struct net_link_address *a,
				  unsigned port)
{
	const struct verdict_packet p = {.in = a->device,
					 .ipv6 = a->ip.family == AF_INET6,
					 .to = a->ip,
					 .to_local = true,
					 .protocol = x->protocol,
					 .port = port,
					 .last_alike = port == x->listener->ports[0] ? x->last_alike
										     : NULL,
					 .from_public = true};

	return verdict_of(rules, chain, &p);
}

/*
 * Returns whether the chain blocks the port on the uplink. A port that was opened on another
 * interface is meant for a load balancer there, but one that is open to all ports proves nothing.
 */
static bool port_is_blocked(const struct examination *x, const json_t *rules, const json_t *chain,
			    unsigned port)
{
	bool blocked = false;

	LIST_EACH (a, &x->addresses) {
		bool on_uplink = !*x->uplink || strcmp(a->device, x->uplink) == 0;
		enum verdict v;

		if (a->ip.family != x->family)
			continue;
		v = chain_verdict(x, rules, chain, a, port);
		if (x->uncertain && on_uplink && v == VERDICT_UNKNOWN)
			*x->uncertain = true;
		if (v == VERDICT_DROPS)
			blocked |= on_uplink;
		else if (on_uplink ||
			 chain_verdict(x, rules, chain, a, VERDICT_UNUSED_PORT) == VERDICT_DROPS)
			return false;
	}
	return blocked;
}

static unsigned ports_blocked(const struct examination *x, const json_t *rules, const json_t *chain)
{
	unsigned mask = 0;

	for (unsigned i = 0; i < NET_LISTENER_PORTS && x->listener->ports[i]; i++)
		mask |= (unsigned)port_is_blocked(x, rules, chain, x->listener->ports[i]) << i;
	return mask;
}

/* Formats the ports in `mask`, which is not 0, and returns `ret`. */
static char *ports_format(const struct examination *x, unsigned mask, const char *separator,
			  char ret[PORTS_TEXT])
{
	const uint16_t *ports = x->listener->ports;

	if (mask == 3)
		(void)snprintf(ret, PORTS_TEXT, "%u%s%u", ports[0], separator, ports[1]);
	else
		(void)snprintf(ret, PORTS_TEXT, "%u", ports[mask >> 1]);
	return ret;
}

/* Records a firewall that blocks ports, and takes ownership of the command that opens them. */
static void blocked_add(struct examination *x, unsigned mask, const char *firewall, char *command)
{
	x->blocked[x->family == AF_INET6] |= mask;
	if (!strs_has(&x->firewalls, firewall))
		strs_add(&x->firewalls, firewall);
	if (!strs_has(&x->commands, command))
		strs_add(&x->commands, command);
	free(command);
}

/* Returns whether a rule that accepts everything in the chain `in`, at `index`, opens the ports. */
static bool rule_opens(const struct examination *x, json_t *rules, const json_t *chain,
		       const char *in, size_t index)
{
	json_auto_t *changed = json_copy(rules);

	json_array_insert_new(changed, index,
			      json_pack("{s:{s:s,s:s,s:s,s:[{s:n}]}}", "rule", "family",
					verdict_text(chain, "family"), "table",
					verdict_text(chain, "table"), "chain", in, "expr",
					"accept"));
	return !ports_blocked(x, changed, chain);
}

/* Returns the rules of iptables or ip6tables, which the examination owns. */
static json_t *iptables_rules(const struct examination *x)
{
	const bool six = x->family == AF_INET6;
	auto_buf text = BUF_INIT(LIMIT_NFT_SCRIPT);
	json_t **rules = &x->host->iptables[six];

	if (!*rules)
		*rules = net_foreign_rules(x->family, &text) < 0
				 ? json_array()
				 : iptables_rules_parse(six ? "ip6" : "ip", buf_text(&text));
	return *rules;
}

/* Examines the chain INPUT of iptables or ip6tables. Returns false if they cannot list it. */
static bool iptables_examine(struct examination *x)
{
	const struct verdict_packet icmp6 = {.in = "", .ipv6 = true, .protocol = "ipv6-icmp"};
	const bool six = x->family == AF_INET6;
	const char *program = six ? "ip6tables" : "iptables";
	const char *ufw_chain = six ? "ufw6-user-input" : "ufw-user-input";
	json_t *rules = iptables_rules(x);
	const json_t *chain = json_object_get(json_array_get(rules, 0), "chain");
	auto_free char *rule = NULL;
	char ports[PORTS_TEXT];
	unsigned mask;

	if (!chain)
		return false;
	mask = ports_blocked(x, rules, chain);
	/* Without neighbour discovery, IPv6 is off on purpose, as with ufw's IPV6=no. */
	if (!mask || (six && verdict_of(rules, chain, &icmp6) == VERDICT_DROPS))
		return true;
	rule = xasprintf("%s/%s", ports_format(x, mask, ",", ports), x->protocol);
	if (rule_opens(x, rules, chain, ufw_chain, json_array_size(rules))) {
		blocked_add(x, mask, "ufw", xasprintf("ufw allow %s", rule));
	} else if (rule_opens(x, rules, chain, ufw_chain, 0)) {
		/* `prepend` does nothing if these ports have a rule, which `allow` replaces. */
		blocked_add(x, mask, "ufw",
			    xasprintf("ufw allow %s && ufw delete allow %s && ufw prepend allow %s",
				      rule, rule, rule));
	} else {
		blocked_add(x, mask, program,
			    xasprintf("%s -I INPUT -p %s -m multiport --dports %s -j ACCEPT",
				      program, x->protocol, ports));
		x->unsaved = true;
	}
	return true;
}

/* Returns the option that names the uplink's zone, which may not be the default one, or NULL. */
static char *firewalld_zone_option(const struct examination *x, json_t *rules, const json_t *chain)
{
	const json_t *item;
	size_t i;

	json_array_foreach (rules, i, item) {
		const char *name = verdict_text(json_object_get(item, "chain"), "name");
		const char *suffix = strrchr(name, '_'), *zone;

		if (!str_has_prefix(name, ZONE_CHAIN) || str_has_prefix(name, ZONE_CHAIN "policy_"))
			continue;
		zone = name + strlen(ZONE_CHAIN);
		if (suffix > zone && strcmp(suffix, "_allow") == 0 &&
		    rule_opens(x, rules, chain, name, 0))
			return xasprintf(" --zone=%.*s", (int)(suffix - zone), zone);
	}
	return NULL;
}

/*
 * Returns the objects of the chain's table, which the examination owns. Returns NULL if the chain
 * is for another address family, or a table could not be read.
 */
static json_t *nftables_rules(const struct examination *x, const json_t *chain)
{
	auto_free char *key =
		xasprintf("%s %s", verdict_text(chain, "family"), verdict_text(chain, "table"));
	struct host_rules *host = x->host;
	json_t *rules = json_object_get(host->tables, key);

	if (!chain_has(chain, "family", "inet") &&
	    !chain_has(chain, "family", x->family == AF_INET6 ? "ip6" : "ip"))
		return NULL;
	if (!rules && !host->error.code) {
		rules = json_array();
		(void)listing_chain_table(chain, rules, &host->error);
		if (json_object_set_new(host->tables, key, rules) < 0)
			return NULL;
	}
	return host->error.code ? NULL : rules;
}

static void nftables_chain_examine(struct examination *x, const json_t *chain)
{
	const char *family = verdict_text(chain, "family"), *table = verdict_text(chain, "table");
	json_t *rules = nftables_rules(x, chain);
	const unsigned mask = rules ? ports_blocked(x, rules, chain) : 0;
	auto_free char *name = NULL;
	char ports[PORTS_TEXT];

	if (!mask)
		return;
	if (chain_has(chain, "table", "firewalld")) {
		auto_free char *zone = firewalld_zone_option(x, rules, chain);

		blocked_add(x, mask, "firewalld",
			    xasprintf("firewall-cmd --permanent%s --add-port=%s/%s && "
				      "firewall-cmd --reload",
				      str_or_empty(zone),
				      ports_format(x, mask, "/tcp --add-port=", ports),
				      x->protocol));
		return;
	}
	name = xasprintf("%s %.64s %.64s", family, table, verdict_text(chain, "name"));
	blocked_add(x, mask, "nftables",
		    xasprintf("nft insert rule %s %s dport '{ %s }' accept", name, x->protocol,
			      ports_format(x, mask, ", ", ports)));
	x->unsaved = true;
}

static bool is_iptables_chain(const struct examination *x, const json_t *chain, const char *name)
{
	return chain_has(chain, "family", x->family == AF_INET6 ? "ip6" : "ip") &&
	       chain_has(chain, "table", "filter") && chain_has(chain, "name", name);
}

static void family_examine(struct examination *x, uint8_t family)
{
	const bool legacy = x->host->legacy;
	const json_t *item;
	size_t i;

	x->family = family;
	if (legacy)
		(void)iptables_examine(x);
	json_array_foreach (x->host->chains, i, item) {
		const json_t *chain = json_object_get(item, "chain");

		if (!chain_has(chain, "type", "filter") ||
		    (!chain_has(chain, "hook", "input") &&
		     (x->published || !chain_has(chain, "hook", "prerouting"))))
			continue;
		if (legacy && is_iptables_chain(x, chain, "INPUT") &&
		    x->blocked[x->family == AF_INET6])
			continue;
		if (legacy || !is_iptables_chain(x, chain, "INPUT") || !iptables_examine(x))
			nftables_chain_examine(x, chain);
	}
}

/* Records the firewall if its output chain drops the connections to tasks. */
static void output_examine(struct examination *x, const json_t *rules, const json_t *chain,
			   const char *firewall, const char *command)
{
	struct verdict_packet p = {
		.out = x->listener->mesh, .protocol = "tcp", .port = VERDICT_UNUSED_PORT};
	struct net_prefix paths = {0};

	(void)net_prefix_parse(x->listener->paths, &paths);
	p.to = paths.ip;
	if (verdict_of(rules, chain, &p) != VERDICT_DROPS)
		return;
	blocked_add(x, 0, firewall, xstrdup(command));
	x->paths_blocked = true;
	x->unsaved |= strcmp(firewall, "ufw") != 0;
}

/* Examines the chain OUTPUT of iptables. Returns false if they cannot list it. */
static bool iptables_output_examine(struct examination *x)
{
	auto_buf text = BUF_INIT(LIMIT_NFT_SCRIPT);
	json_auto_t *rules = NULL;
	auto_free char *command = NULL;
	const json_t *chain;
	bool ufw;

	if (net_foreign_rules(AF_INET, &text) < 0)
		return false;
	rules = iptables_rules_parse("ip", buf_text(&text));
	chain = json_object_get(json_array_get(rules, 1), "chain");
	if (!chain)
		return false;
	ufw = strstr(buf_text(&text), " -j ufw-user-output\n");
	command = ufw ? xasprintf("ufw prepend allow out to %s", x->listener->paths)
		      : xasprintf("iptables -I OUTPUT -d %s -j ACCEPT", x->listener->paths);
	output_examine(x, rules, chain, ufw ? "ufw" : "iptables", command);
	return true;
}

static void outputs_examine(struct examination *x)
{
	const bool legacy = x->host->legacy;
	const json_t *item, *rules;
	size_t i;

	x->family = AF_INET;
	if (legacy)
		(void)iptables_output_examine(x);
	json_array_foreach (x->host->chains, i, item) {
		const json_t *chain = json_object_get(item, "chain");
		auto_free char *command = NULL;

		if (!chain_has(chain, "type", "filter") || !chain_has(chain, "hook", "output"))
			continue;
		if (is_iptables_chain(x, chain, "OUTPUT") &&
		    (legacy ? x->paths_blocked : iptables_output_examine(x)))
			continue;
		command = xasprintf("nft insert rule %s %.64s %.64s ip daddr %s accept",
				    verdict_text(chain, "family"), verdict_text(chain, "table"),
				    verdict_text(chain, "name"), x->listener->paths);
		rules = nftables_rules(x, chain);
		if (rules)
			output_examine(x, rules, chain, "nftables", command);
	}
}

/* Keeps only the addresses in `on`, and forgets the uplink if it has none of them. */
static void addresses_select(struct examination *x, const struct net_prefix *on)
{
	bool has_uplink = false;
	size_t n = 0;

	LIST_EACH (a, &x->addresses) {
		if (on->ip.family && !net_prefix_contains(on, &a->ip))
			continue;
		has_uplink |= strcmp(a->device, x->uplink) == 0;
		x->addresses.v[n++] = *a;
	}
	x->addresses.n = n;
	if (!has_uplink)
		*x->uplink = '\0';
}

/* Returns the names of the firewalls that block ports. The caller frees it. */
static char *firewalls_join(const struct examination *x)
{
	auto_buf names = BUF_INIT(LIMIT_NFT_SCRIPT);

	STRS_EACH (name, &x->firewalls)
		buf_addf(&names, "%s%s", names.len ? ", " : "", name);
	return xstrdup(buf_text(&names));
}

/* Returns "IPv4 " or "IPv6 " if the other family's connections pass, and otherwise "". */
static const char *blocked_family(const struct examination *x)
{
	bool has_ipv6 = false;

	LIST_EACH (a, &x->addresses)
		has_ipv6 |= a->ip.family == AF_INET6;
	return !x->blocked[0] ? "IPv6 " : has_ipv6 && !x->blocked[1] ? "IPv4 " : "";
}

static char *blocked_text(const struct examination *x)
{
	const unsigned mask = x->blocked[0] | x->blocked[1];
	auto_free char *names = firewalls_join(x);
	char ports[PORTS_TEXT];

	if (!mask)
		return xasprintf("The host's firewall (%s) drops " PATHS_TEXT ".", names);
	return xasprintf("The host's firewall (%s) drops %sconnections to TCP port%s %s%s.", names,
			 blocked_family(x), mask == 3 ? "s" : "",
			 ports_format(x, mask, " and ", ports),
			 x->paths_blocked ? ", and " PATHS_TEXT : "");
}

/* The caller frees the result. */
static char *commands_join(const struct examination *x)
{
	auto_buf commands = BUF_INIT(LIMIT_NFT_SCRIPT);

	for (size_t i = 0; i < x->commands.n && i < LIMIT_BLOCKED_COMMANDS; i++)
		buf_addf(&commands, "%s`%s`", i ? " and " : "", x->commands.v[i]);
	return xstrdup(buf_text(&commands));
}

static char *blocked_remedy(const struct examination *x)
{
	auto_free char *commands = commands_join(x);

	return xasprintf("Run %s on the node%s.", commands,
			 x->unsaved ? ", and change its saved rules likewise" : "");
}

static int host_rules_read(struct host_rules *ret, struct err *e)
{
	ret->chains = json_array();
	ret->tables = json_object();
	ret->legacy = net_foreign_legacy_in_use();
	return listing_foreign_chains(ret->chains, e);
}

/* Returns the error of a table that could not be read, or 0. */
static int host_rules_check(const struct host_rules *r, struct err *e)
{
	return r->error.code
		       ? err_set(e, r->error.code, "cannot read the host's firewall rules: %s",
				 err_text(&r->error))
		       : 0;
}

static void host_rules_done(struct host_rules *r)
{
	json_decref(r->chains);
	json_decref(r->tables);
	json_decref(r->iptables[0]);
	json_decref(r->iptables[1]);
}

static void examination_done(struct examination *x)
{
	strs_done(&x->firewalls);
	strs_done(&x->commands);
	free(x->addresses.v);
}

int net_ports_blocked(const struct net_listener *l, struct net_blocked *ret, struct err *e)
{
	const bool any = net_ip_equal(&l->ip, &(struct net_ip){.family = l->ip.family});
	const struct net_prefix on = {l->ip, (uint8_t)(any ? 0 : 8 * net_ip_size(l->ip.family))};
	CLEANUP(host_rules_done) struct host_rules host = {0};
	CLEANUP(examination_done)
	struct examination x = {.host = &host, .listener = l, .protocol = "tcp"};
	int rc = net_external_addresses(&x.addresses, x.uplink, e);

	addresses_select(&x, any && l->ip.family != AF_INET ? &(struct net_prefix){0} : &on);
	if (rc == 0 && x.addresses.n)
		rc = host_rules_read(&host, e);
	if (rc < 0)
		return err_wrap(e, "cannot read the host's firewall rules");
	if (x.addresses.n) {
		family_examine(&x, AF_INET);
		family_examine(&x, AF_INET6);
		outputs_examine(&x);
	}
	if (host.error.code)
		return host_rules_check(&host, e);
	*ret = x.commands.n ? (struct net_blocked){blocked_text(&x), blocked_remedy(&x)}
			    : (struct net_blocked){0};
	return 0;
}

/* ---- Published ports ---- */

static int port_order(const void *pa, const void *pb)
{
	const struct net_host_port *a = pa, *b = pb;

	return a->port != b->port ? a->port - b->port : strcmp(a->protocol, b->protocol);
}

/* The last port of a protocol that was not blocked. Its result holds for the following ones. */
struct open_port {
	const struct net_host_port *v; /* its entries */
	size_t n;
	unsigned last_alike; /* see struct verdict_packet */
	bool uncertain;
};

static bool open_port_covers(const struct open_port *open, const struct net_host_port *v, size_t n)
{
	if (n != open->n || v->port > open->last_alike)
		return false;
	for (size_t i = 0; i < n; i++)
		if (v[i].on.len != open->v[i].on.len ||
		    !net_ip_equal(&v[i].on.ip, &open->v[i].on.ip))
			return false;
	return true;
}

/*
 * Examines the `n` entries of one port, with the host's rules and addresses in `all`. Returns false
 * if `found` does.
 */
static bool port_examine(const struct examination *all, const struct net_host_port *v, size_t n,
			 struct open_port *open,
			 bool (*found)(void *arg, const struct net_closed_port *p), void *arg)
{
	const struct net_listener listener = {.ports = {v->port}};
	const bool known = open_port_covers(open, v, n);
	CLEANUP(examination_done)
	struct examination x = {.host = all->host,
				.listener = &listener,
				.protocol = v->protocol,
				.published = true,
				.uncertain = &open->uncertain,
				.last_alike = &open->last_alike};
	auto_free char *names = NULL, *text = NULL, *commands = NULL, *advice = NULL;

	if (!known)
		*open = (struct open_port){.v = v, .n = n, .last_alike = UINT16_MAX};
	for (size_t i = 0; !known && i < n; i++) {
		x.addresses.n = 0;
		LIST_EACH (a, &all->addresses)
			*LIST_ADD(&x.addresses) = *a;
		memcpy(x.uplink, all->uplink, sizeof x.uplink);
		addresses_select(&x, &v[i].on);
		family_examine(&x, AF_INET);
		family_examine(&x, AF_INET6);
	}
	if (!x.commands.n) {
		text = xasprintf("the host's firewall may close port %u/%s to some or all clients",
				 v->port, v->protocol);
		return !open->uncertain || found(arg, &(struct net_closed_port){text, NULL});
	}
	open->n = 0;
	names = firewalls_join(&x);
	text = xasprintf("the host's firewall (%s) closes port %u/%s to other hosts%s", names,
			 v->port, v->protocol, x.blocked[0] ? "" : " over IPv6");
	commands = commands_join(&x);
	advice = xasprintf("%s%s", commands, x.unsaved ? " (and save the rules)" : "");
	return found(arg, &(struct net_closed_port){text, advice});
}

int net_ports_closed(struct net_host_ports *ports,
		     bool (*found)(void *arg, const struct net_closed_port *p), void *arg,
		     struct err *e)
{
	CLEANUP(host_rules_done) struct host_rules host = {0};
	CLEANUP(examination_done) struct examination all = {.host = &host};
	struct open_port tcp = {0}, udp = {0}, sctp = {0};

	if (!ports->n)
		return 0;
	if (net_external_addresses(&all.addresses, all.uplink, e) < 0 ||
	    host_rules_read(&host, e) < 0)
		return err_wrap(e, "cannot read the host's firewall rules");
	qsort(ports->v, ports->n, sizeof *ports->v, port_order);
	for (size_t i = 0, n; i < ports->n; i += n) {
		const char *protocol = ports->v[i].protocol;
		struct open_port *open = str_same(protocol, "tcp")   ? &tcp
					 : str_same(protocol, "udp") ? &udp
								     : &sctp;

		n = 1;
		while (i + n < ports->n && port_order(&ports->v[i], &ports->v[i + n]) == 0)
			n++;
		if (!port_examine(&all, &ports->v[i], n, open, found, arg))
			break;
	}
	return host_rules_check(&host, e);
}
