/*
 * Policy routing: the rules that choose a routing table, and the routes in one table.
 *
 * Rules of equal priority apply in creation order. Internal to net.
 */
#pragma once

#include "base/table/table.h"
#include "net/kernel/host.h"
#include "net/kernel/netlink.h"

#define POLICY_RULE_MAX 320 /* bytes of a rule in netlink; one with every selector has fewer */

/* A rule that looks up `table`. Selectors that are zero match every packet. */
struct policy_rule {
	uint8_t family;
	uint32_t priority, table, mark;
	struct net_prefix from, to;
	char iif[NET_IFNAME_MAX];
	bool other; /* a listed rule has a selector or action that this struct cannot express */
	bool skips_default; /* a listed rule has `suppress_prefixlength 0` */
	/* A listed rule as the kernel sent it, so that any rule can be added again or deleted. */
	size_t raw_len;
	uint8_t raw[POLICY_RULE_MAX];
};

struct policy_rules {
	struct policy_rule *v;
	size_t n;
};
void policy_rules_done(struct policy_rules *rules);
#define auto_policy CLEANUP(policy_rules_done) struct policy_rules

/* Lists the rules of a family in the order in which they apply; none if the kernel lacks it. */
int policy_list(int nl, uint8_t family, struct policy_rules *ret, struct err *e);
/* Returns whether both lists have the same rules in the same order. */
bool policy_equal(const struct policy_rules *a, const struct policy_rules *b);
/*
 * Adds the rules `is` and then deletes the rules `was`, so that a rule in both lists applies
 * without a gap. `was` must be in the kernel's order, because a deletion removes the first match.
 */
int policy_replace(int nl, const struct policy_rules *was, const struct policy_rules *is,
		   struct err *e);

struct table_route {
	uint8_t type; /* RTN_* */
	struct net_prefix to;
	int index; /* the outgoing link, or 0 */
};

/*
 * Calls `fn` for each next hop of each route in a table, and possibly more than once. `family` may
 * be AF_UNSPEC.
 */
int table_routes_each(int nl, uint8_t family, uint32_t table,
		      void (*fn)(void *arg, const struct table_route *r), void *arg, struct err *e);

struct local_prefixes {
	struct net_prefix *v;
	size_t n;
};
/*
 * Lists the destinations that this thread's namespace delivers locally: its addresses, and those
 * that only have a `local` route, as a cloud's load balancer may. The caller frees ret->v.
 */
int local_prefixes_list(struct local_prefixes *ret, struct err *e);
bool local_prefixes_have(const struct local_prefixes *all, const struct net_ip *ip);
