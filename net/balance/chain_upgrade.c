/*
 * Renames the nftables chains of release 0.1.0.
 *
 * Chains are listed through netlink, which is cheap, so a normal start runs no transaction.
 */
#include "net/balance/chain_upgrade.h"

#include <string.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/limits/network/balancer.h"
#include "net/balance/balance_script.h"
#include "net/firewall/nft.h"
#include "net/kernel/netlink.h"
#include "net/kernel/netns.h"

#define CHAIN_NAME_MAX 64 /* bytes; none of our names is longer */

/* An old name that ends in '_' is a prefix: the number after it is kept. */
struct renaming {
	const char *from, *to;
};

static const struct renaming host_names[] = {
	{"aim", "dnat_task_port"},
	{"answer", "mark_reply"},
	{"arrive", "mesh_in"},
	{"depart", "mesh_out"},
	{"departs", "filter_postrouting"},
	{"draw", "select_backend"},
	{"enter", "published_ports"},
	{"exit", "exit_node"},
	{"from_host", "nat_output"},
	{"from_others", "nat_prerouting"},
	{"leave", "nat_postrouting"},
	{"local_guard", "loopback6_filter"},
	{"local_hide", "loopback6_rewrite"},
	{"local_show", "loopback6_restore"},
	{"mixed_chance_", "mixed_random_"},
	{"mixed_source_", "mixed_hash_"},
	{"mixed_turn_", "mixed_round_robin_"},
	{"nodes_chance_", "nodes_random_"},
	{"nodes_source_", "nodes_hash_"},
	{"nodes_turn_", "nodes_round_robin_"},
	{"pinged", "exit_ping"},
	{"refuse", "no_backends"},
	{"spread", "select_node"},
	{"steer", "mangle_prerouting"},
	{"steer_errors", "mangle_output"},
	{"tasks_chance_", "tasks_random_"},
	{"tasks_source_", "tasks_hash_"},
	{"tasks_turn_", "tasks_round_robin_"},
	{NULL, NULL},
};

static const struct renaming overlay_names[] = {
	{"address", "set_dest_mac"},
	{"divert", "to_router"},
	{"enter", "prerouting"},
	{"leave", "postrouting"},
	{"quiet", "drop_redirects"},
	{"refuse", "no_backends"},
	{"spread", "select_backend"},
	{"tasks_chance_", "tasks_random_"},
	{"tasks_source_", "tasks_hash_"},
	{"tasks_turn_", "tasks_round_robin_"},
	{NULL, NULL},
};

struct chain {
	const char *family;
	char name[CHAIN_NAME_MAX];
	bool unused; /* it has no rules, and nothing jumps to it */
};

struct listing {
	const char *table;
	LIST_OF(struct chain) chains;
};

/* Returns NULL for the families in which the balancers have no table. */
static const char *family_name(uint8_t family)
{
	if (family == NFPROTO_BRIDGE)
		return "bridge";
	return family == NFPROTO_IPV4 ? "ip" : family == NFPROTO_IPV6 ? "ip6" : NULL;
}

static int chain_collect(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[NFTA_CHAIN_MAX + 1];
	const struct nfgenmsg *head = nl_message(m, 0, sizeof *head, a, NFTA_CHAIN_MAX);
	char table[CHAIN_NAME_MAX];
	struct listing *l = arg;
	struct chain c = {0};

	if (!m)
		l->chains.n = 0;
	if (!head)
		return 0;
	nl_str(a[NFTA_CHAIN_TABLE], table, sizeof table);
	nl_str(a[NFTA_CHAIN_NAME], c.name, sizeof c.name);
	c.family = family_name(head->nfgen_family);
	c.unused = nl_u32(a[NFTA_CHAIN_USE]) == 0;
	if (c.family && strcmp(table, l->table) == 0)
		*LIST_ADD(&l->chains) = c;
	return 0;
}

/* Returns the chain's new name, which the caller frees, or NULL if it keeps its name. */
static char *new_name(const struct renaming *names, const char *name)
{
	for (const struct renaming *r = names; r->from; r++) {
		size_t n = strlen(r->from);

		if (strncmp(name, r->from, n) != 0)
			continue;
		if (!name[n] ||
		    (r->from[n - 1] == '_' && !name[n + strspn(name + n, "0123456789")]))
			return xasprintf("%s%s", r->to, name + n);
	}
	return NULL;
}

static const struct chain *chain_find(const struct listing *l, const char *family, const char *name)
{
	LIST_EACH (c, &l->chains)
		if (strcmp(c->family, family) == 0 && strcmp(c->name, name) == 0)
			return c;
	return NULL;
}

/*
 * Both names exist after a downgrade: an overlay's bridge table is flushed and never deleted, so it
 * keeps the other release's chains, empty. If both are in use, someone else has loaded them, and
 * they are left alone.
 */
static void add_rename(struct buf *s, const struct listing *l, const struct chain *old,
		       const char *name)
{
	const struct chain *twin = chain_find(l, old->family, name);

	if (twin && old->unused) {
		buf_addf(s, "delete chain %s %s %s\n", old->family, l->table, old->name);
		return;
	}
	if (twin && !twin->unused)
		return;
	if (twin)
		buf_addf(s, "delete chain %s %s %s\n", old->family, l->table, name);
	buf_addf(s, "rename chain %s %s %s %s\n", old->family, l->table, old->name, name);
}

static int upgrade(const struct net_host *h, int netns_fd, const struct renaming *names,
		   struct err *e)
{
	auto_free char *table = xasprintf("shoal_%s", h->tag);
	auto_buf script = BUF_INIT(LIMIT_BALANCE_SCRIPT);
	auto_visit visit = NETNS_VISIT_INIT;
	struct listing l = {.table = table};
	int rc = netns_enter(&visit, netns_fd, e);

	if (rc == 0)
		rc = nft_dump(NFT_MSG_GETCHAIN, "list the nftables chains", chain_collect, &l, e);
	LIST_EACH (c, &l.chains) {
		auto_free char *name = new_name(names, c->name);

		if (name)
			add_rename(&script, &l, c, name);
	}
	free(l.chains.v);
	if (rc == 0)
		rc = balance_run(&script, e);
	return rc < 0 ? err_wrap(e, "cannot rename the nftables chains of an older release") : 0;
}

int chain_upgrade_host(const struct net_host *h, struct err *e)
{
	return upgrade(h, h->netns_fd, host_names, e);
}

int chain_upgrade_overlay(const struct net_host *h, int netns_fd, struct err *e)
{
	return upgrade(h, netns_fd, overlay_names, e);
}
