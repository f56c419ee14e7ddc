/*
 * Evaluates the host's input, prerouting and output chains for a listener. See blocked_ports.h.
 */
#include "net/firewall/blocked_ports.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/limits/network/listeners.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/table/table.h"
#include "net/firewall/bypassed.h"
#include "net/firewall/foreign_firewall.h"
#include "net/firewall/iptables_rules.h"
#include "net/firewall/listing.h"
#include "net/firewall/verdict.h"
#include "net/kernel/probe.h"

#define PORTS_TEXT 32
#define PATHS_TEXT "the proxy's connections to services"
#define ZONE_CHAIN \
	"filter_IN_" /* firewalld puts the open ports of a zone into filter_IN_ZONE_allow */

struct examination {
	const struct net_listener *listener;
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

static bool chain_drops(const json_t *rules, const json_t *chain, const struct net_link_address *a,
			unsigned port)
{
	const struct verdict_packet p = {.in = a->device,
					 .ipv6 = a->ip.family == AF_INET6,
					 .to = a->ip,
					 .protocol = "tcp",
					 .port = port,
					 .from_public = true};

	return verdict_of(rules, chain, &p) == VERDICT_DROPS;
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

		if (a->ip.family != x->family)
			continue;
		if (chain_drops(rules, chain, a, port))
			blocked |= on_uplink;
		else if (on_uplink || chain_drops(rules, chain, a, VERDICT_UNUSED_PORT))
			return false;
	}
	return blocked;
}

static unsigned ports_blocked(const struct examination *x, const json_t *rules, const json_t *chain)
{
	unsigned mask = 0;

	for (unsigned i = 0; i < NET_LISTENER_PORTS; i++)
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

/* Examines the chain INPUT of iptables or ip6tables. Returns false if they cannot list it. */
static bool iptables_examine(struct examination *x)
{
	const struct verdict_packet icmp6 = {.in = "", .ipv6 = true, .protocol = "ipv6-icmp"};
	const bool six = x->family == AF_INET6;
	const char *program = six ? "ip6tables" : "iptables";
	const char *ufw_chain = six ? "ufw6-user-input" : "ufw-user-input";
	auto_buf text = BUF_INIT(LIMIT_NFT_SCRIPT);
	json_auto_t *rules = NULL;
	char ports[PORTS_TEXT];
	const json_t *chain;
	unsigned mask;

	if (net_foreign_rules(x->family, &text) < 0)
		return false;
	rules = iptables_rules_parse(six ? "ip6" : "ip", buf_text(&text));
	chain = json_object_get(json_array_get(rules, 0), "chain");
	if (!chain)
		return false;
	mask = ports_blocked(x, rules, chain);
	/* Without neighbour discovery, IPv6 is off on purpose, as with ufw's IPV6=no. */
	if (!mask || (six && verdict_of(rules, chain, &icmp6) == VERDICT_DROPS))
		return true;
	ports_format(x, mask, ",", ports);
	if (rule_opens(x, rules, chain, ufw_chain, json_array_size(rules))) {
		blocked_add(x, mask, "ufw", xasprintf("ufw allow %s/tcp", ports));
	} else if (rule_opens(x, rules, chain, ufw_chain, 0)) {
		/* `prepend` does nothing if these ports have a rule, which `allow` replaces. */
		blocked_add(x, mask, "ufw",
			    xasprintf("ufw allow %s/tcp && ufw delete allow %s/tcp && ufw prepend "
				      "allow %s/tcp",
				      ports, ports, ports));
	} else {
		blocked_add(x, mask, program,
			    xasprintf("%s -I INPUT -p tcp -m multiport --dports %s -j ACCEPT",
				      program, ports));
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

static void nftables_chain_examine(struct examination *x, json_t *rules, const json_t *chain)
{
	const char *family = verdict_text(chain, "family"), *table = verdict_text(chain, "table");
	const unsigned mask = ports_blocked(x, rules, chain);
	auto_free char *name = NULL;
	char ports[PORTS_TEXT];

	if (!mask)
		return;
	if (chain_has(chain, "table", "firewalld")) {
		auto_free char *zone = firewalld_zone_option(x, rules, chain);

		blocked_add(x, mask, "firewalld",
			    xasprintf("firewall-cmd --permanent%s --add-port=%s/tcp && "
				      "firewall-cmd --reload",
				      str_or_empty(zone),
				      ports_format(x, mask, "/tcp --add-port=", ports)));
		return;
	}
	name = xasprintf("%s %.64s %.64s", family, table, verdict_text(chain, "name"));
	blocked_add(x, mask, "nftables",
		    xasprintf("nft insert rule %s tcp dport '{ %s }' accept", name,
			      ports_format(x, mask, ", ", ports)));
	x->unsaved = true;
}

static bool is_iptables_chain(const struct examination *x, const json_t *chain, const char *name)
{
	return chain_has(chain, "family", x->family == AF_INET6 ? "ip6" : "ip") &&
	       chain_has(chain, "table", "filter") && chain_has(chain, "name", name);
}

static void family_examine(struct examination *x, json_t *rules, bool legacy)
{
	const json_t *item;
	size_t i;

	if (legacy)
		(void)iptables_examine(x);
	json_array_foreach (rules, i, item) {
		const json_t *chain = json_object_get(item, "chain");

		if (!chain_has(chain, "type", "filter") ||
		    (!chain_has(chain, "hook", "input") && !chain_has(chain, "hook", "prerouting")))
			continue;
		if (legacy && is_iptables_chain(x, chain, "INPUT") &&
		    x->blocked[x->family == AF_INET6])
			continue;
		if (legacy || !is_iptables_chain(x, chain, "INPUT") || !iptables_examine(x))
			nftables_chain_examine(x, rules, chain);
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

static void outputs_examine(struct examination *x, const json_t *rules, bool legacy)
{
	const json_t *item;
	size_t i;

	x->family = AF_INET;
	if (legacy)
		(void)iptables_output_examine(x);
	json_array_foreach (rules, i, item) {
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
		output_examine(x, rules, chain, "nftables", command);
	}
}

/* Keeps only the listener's addresses, and forgets the uplink if it has none of them. */
static void addresses_select(struct examination *x)
{
	const struct net_ip *ip = &x->listener->ip;
	const bool any = net_ip_equal(ip, &(struct net_ip){.family = ip->family});
	bool has_uplink = false;
	size_t n = 0;

	LIST_EACH (a, &x->addresses) {
		if (any ? ip->family == AF_INET && a->ip.family != AF_INET
			: !net_ip_equal(ip, &a->ip))
			continue;
		has_uplink |= strcmp(a->device, x->uplink) == 0;
		x->addresses.v[n++] = *a;
	}
	x->addresses.n = n;
	if (!has_uplink)
		*x->uplink = '\0';
}

static char *blocked_text(const struct examination *x)
{
	const unsigned mask = x->blocked[0] | x->blocked[1];
	auto_buf names = BUF_INIT(LIMIT_NFT_SCRIPT);
	bool has_ipv6 = false;
	char ports[PORTS_TEXT];

	STRS_EACH (name, &x->firewalls)
		buf_addf(&names, "%s%s", names.len ? ", " : "", name);
	LIST_EACH (a, &x->addresses)
		has_ipv6 |= a->ip.family == AF_INET6;
	if (!mask)
		return xasprintf("The host's firewall (%s) drops " PATHS_TEXT ".",
				 buf_text(&names));
	return xasprintf("The host's firewall (%s) drops %sconnections to TCP port%s %s%s.",
			 buf_text(&names),
			 !x->blocked[0]               ? "IPv6 "
			 : has_ipv6 && !x->blocked[1] ? "IPv4 "
						      : "",
			 mask == 3 ? "s" : "", ports_format(x, mask, " and ", ports),
			 x->paths_blocked ? ", and " PATHS_TEXT : "");
}

static char *blocked_remedy(const struct examination *x)
{
	auto_buf commands = BUF_INIT(LIMIT_NFT_SCRIPT);

	for (size_t i = 0; i < x->commands.n && i < LIMIT_BLOCKED_COMMANDS; i++)
		buf_addf(&commands, "%s`%s`", i ? " and " : "", x->commands.v[i]);
	return xasprintf("Run %s on the node%s.", buf_text(&commands),
			 x->unsaved ? ", and change its saved rules likewise" : "");
}

int net_ports_blocked(const struct net_listener *l, struct net_blocked *ret, struct err *e)
{
	struct examination x = {.listener = l};
	json_auto_t *rules = json_array();
	int rc = net_external_addresses(&x.addresses, x.uplink, e);

	addresses_select(&x);
	if (rc == 0 && x.addresses.n)
		rc = listing_foreign_rules(rules, e);
	if (rc == 0 && x.addresses.n) {
		const bool legacy = net_bypassed_legacy(-1) & NET_LEGACY_IN_USE;

		x.family = AF_INET;
		family_examine(&x, rules, legacy);
		x.family = AF_INET6;
		family_examine(&x, rules, legacy);
		outputs_examine(&x, rules, legacy);
	}
	if (rc == 0)
		*ret = x.commands.n ? (struct net_blocked){blocked_text(&x), blocked_remedy(&x)}
				    : (struct net_blocked){0};
	strs_done(&x.firewalls);
	strs_done(&x.commands);
	free(x.addresses.v);
	return rc < 0 ? err_wrap(e, "cannot read the host's firewall rules") : 0;
}
