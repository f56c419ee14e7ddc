/*
 * Mirrors the host's source routing rules for published ports. See source_routes.h.
 */
#include "net/bridge/source_routes.h"

#include <linux/rtnetlink.h>
#include <string.h>

#include "base/limits/network/network.h"
#include "base/limits/network/publish.h"
#include "net/firewall/nft.h"
#include "net/kernel/netns.h"
#include "net/kernel/policy.h"

#define MARK_SOURCE 0x73690000u /* the lower half identifies the routing table */
#define MARK_SOURCE_MASK 0xffff0000u
/* Just before the main table. A lower one would change the default priority of the host's rules. */
#define PRIORITY 32765

/* Connections to `local` that arrive through `link` are answered through `table`. */
struct source_route {
	struct net_prefix local;
	uint32_t table;
	struct link link;
};

struct source_routing {
	LIST_OF(struct source_route) routes;
	struct policy_rules was, is; /* our rules: as found and as wanted */
	bool too_many;
};

static void source_routing_done(struct source_routing *s)
{
	free(s->routes.v);
	policy_rules_done(&s->was);
	policy_rules_done(&s->is);
}

/* The mark depends only on the table, so that open connections survive changes to other rules. */
static uint32_t mark_of(uint32_t table)
{
	return MARK_SOURCE | ((table ^ table >> 16) & ~MARK_SOURCE_MASK);
}

static bool is_source_rule(const struct policy_rule *rule)
{
	return rule->from.len && !rule->to.len && !rule->mark && !*rule->iif && !rule->other &&
	       rule->table != RT_TABLE_MAIN && rule->table != RT_TABLE_LOCAL;
}

struct indexes {
	int *v;
	size_t n;
};

static void index_take(void *arg, const struct table_route *r)
{
	struct indexes *all = arg;

	LIST_EACH (index, all)
		if (*index == r->index)
			return;
	if (r->type == RTN_UNICAST && r->index)
		*LIST_ADD(all) = r->index;
}

static int source_rule_follow(int nl, const struct policy_rule *rule, struct source_routing *s,
			      struct err *e)
{
	struct indexes links = {0};
	struct source_route route = {net_prefix_subnet(&rule->from), rule->table, {0}};
	int rc = table_routes_each(nl, rule->family, rule->table, index_take, &links, e);

	LIST_EACH (index, &links) {
		if (link_get_index(nl, *index, &route.link, NULL) < 0 ||
		    route.link.group == LINK_GROUP || link_name_check(route.link.name, NULL) < 0)
			continue;
		s->too_many = s->routes.n == LIMIT_SOURCE_ROUTES;
		if (!s->too_many)
			*LIST_ADD(&s->routes) = route;
	}
	free(links.v);
	return rc;
}

static void rule_want(struct source_routing *s, const struct source_route *route, bool request)
{
	struct policy_rule rule = {.family = route->local.ip.family,
				   .priority = PRIORITY,
				   .mark = mark_of(route->table),
				   .table = request ? RT_TABLE_MAIN : route->table};

	if (request)
		memcpy(rule.iif, route->link.name, sizeof rule.iif);
	LIST_EACH (had, &s->is)
		if (had->mark == rule.mark && strcmp(had->iif, rule.iif) == 0)
			return;
	*LIST_ADD(&s->is) = rule;
}

/*
 * Requests carry the mark only for the reverse path filter, so the first rules keep them in the
 * main table, which has the routes to the containers.
 */
static int source_routing_read(int nl, uint8_t family, struct source_routing *ret, struct err *e)
{
	auto_policy all = {0};
	int rc = policy_list(nl, family, &all, e);

	LIST_EACH (rule, &all) {
		if (rule->priority == PRIORITY && (rule->mark & MARK_SOURCE_MASK) == MARK_SOURCE)
			*LIST_ADD(&ret->was) = *rule;
		else if (rc == 0 && !ret->too_many && is_source_rule(rule))
			rc = source_rule_follow(nl, rule, ret, e);
	}
	LIST_EACH (route, &ret->routes)
		rule_want(ret, route, true);
	LIST_EACH (route, &ret->routes)
		rule_want(ret, route, false);
	return rc;
}

/* ---- The nftables chains ---- */

/*
 * A firewall's reverse path filter must see the mark on requests, and must not see it on replies.
 * The last chain is for the host's own ICMP errors.
 */
static const struct {
	const char *name, *type, *direction;
} chains[] = {
	{"source_requests", "filter hook prerouting priority -86", "original"},
	{"source_replies", "filter hook prerouting priority 100", "reply"},
	{"source_errors", "route hook output priority -140", "reply"},
};

/* Appends the rules that mark new connections. Returns a digest of them. */
static uint32_t classify_rules(const struct source_routing s[2], struct buf *ret)
{
	char text[NET_PREFIX_TEXT];
	uint32_t digest = 0;

	for (int v6 = 0; v6 < 2; v6++)
		LIST_EACH (route, &s[v6].routes)
			buf_addf(ret,
				 "ct state new ct status dnat ct mark 0 iifname \"%s\" ct original "
				 "%s daddr %s fib saddr . iif oif missing ct mark set 0x%x\n",
				 route->link.name, v6 ? "ip6" : "ip",
				 net_prefix_format(&route->local, text), mark_of(route->table));
	for (const char *c = buf_text(ret); *c; c++)
		digest = digest * 131 + (unsigned char)*c;
	return digest;
}

/* Replaces the chains, or deletes them if `classify` is empty. */
static int chains_write(const struct net_host *h, const char *classify, const char *comment,
			struct err *e)
{
	auto_buf s = BUF_INIT(LIMIT_NFT_SCRIPT);

	for (size_t i = 0; i < ARRAY_LEN(chains); i++) {
		auto_free char *chain = xasprintf("inet shoal_%s %s", h->tag, chains[i].name);

		buf_addf(&s, "add chain %s { type %s; }\nflush chain %s\n", chain, chains[i].type,
			 chain);
		if (!*classify)
			buf_addf(&s, "delete chain %s\n", chain);
		else
			buf_addf(&s,
				 "table inet shoal_%s { chain %s {\n%s"
				 "ct mark & 0x%x == 0x%x ct direction %s meta mark set ct mark "
				 "comment \"%s\"; }; }\n",
				 h->tag, chains[i].name, i == 0 ? classify : "", MARK_SOURCE_MASK,
				 MARK_SOURCE, chains[i].direction, comment);
	}
	return nft_run(buf_text(&s), e);
}

/* ---- Checking ---- */

static int rules_check(const struct net_host *h, int nl, struct source_routing s[2],
		       struct net_drift *d, struct err *e)
{
	auto_buf classify = BUF_INIT(LIMIT_NFT_SCRIPT);
	auto_free char *comment = xasprintf("digest %08x", classify_rules(s, &classify));
	bool same = !classify.len || nft_chain_has("inet", h->tag, chains[0].name, comment);
	bool has_table = same || nft_chain_has("inet", h->tag, "forward", "");
	int rc;

	if (!has_table)
		s[0].is.n = s[1].is.n = s[0].routes.n = s[1].routes.n = 0;
	if ((same || !has_table) && policy_equal(&s[0].was, &s[0].is) &&
	    policy_equal(&s[1].was, &s[1].is))
		return 0;
	if (!drift_found(d, "the routing of published ports",
			 "does not follow the host's source routing rules"))
		return 0;
	rc = policy_replace(nl, &s[0].was, &s[0].is, e);
	if (rc == 0)
		rc = policy_replace(nl, &s[1].was, &s[1].is, e);
	if (rc == 0 && has_table)
		rc = chains_write(h, buf_text(&classify), comment, e);
	return rc == -ENOENT ? 0 : rc; /* the table is gone */
}

/* The IPv4 reverse path filter uses marks only with src_valid_mark. A loose one needs none. */
static int filter_check(const struct link *l, struct net_drift *d, struct err *e)
{
	auto_free char *filter = xasprintf("ipv4/conf/%s/rp_filter", l->name);
	auto_free char *marks = xasprintf("ipv4/conf/%s/src_valid_mark", l->name);
	int own = sysctl_read(filter), all = sysctl_read("ipv4/conf/all/rp_filter");

	drift_watch(d, l->index);
	return MAX_OF(own, all) == 1 ? drift_sysctl(d, marks, 1, e) : 0;
}

int net_source_routes_check(const struct net_host *h, struct net_drift *d, struct err *e)
{
	struct source_routing s[2] = {0};
	auto_close int nl = -1;
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	if (rc == 0)
		rc = source_routing_read(nl, AF_INET, &s[0], e);
	if (rc == 0)
		rc = source_routing_read(nl, AF_INET6, &s[1], e);
	if (rc == 0)
		rc = rules_check(h, nl, s, d, e);
	for (size_t i = 0; i < s[0].routes.n && rc == 0; i++)
		rc = filter_check(&s[0].routes.v[i].link, d, e);
	if (rc == 0 && (s[0].too_many || s[1].too_many))
		rc = err_set(
			e, -E2BIG,
			"published ports follow only the first %u source routing rules of this "
			"host: merge the rules into fewer prefixes",
			LIMIT_SOURCE_ROUTES);
	source_routing_done(&s[0]);
	source_routing_done(&s[1]);
	return rc;
}
