/*
 * A trie of subnets. See subnet_set.h.
 */
#include "model/allocation/subnet_set.h"

#include <assert.h>

#include "base/mem.h"

#define NONE_FREE UINT8_MAX

/* A node at depth d stands for a prefix of length d. It exists only if a member lies within it. */
struct subnet_node {
	struct subnet_node *child[2];
	unsigned members; /* how often this very prefix was added */
	uint8_t free_len; /* prefix length of the largest free block within it, or NONE_FREE */
};

static unsigned ip_bit(const struct net_ip *ip, unsigned i)
{
	return ip->b[i / 8] >> (7 - i % 8) & 1;
}

static void ip_bit_set(struct net_ip *ip, unsigned i, unsigned bit)
{
	ip->b[i / 8] = (uint8_t)((ip->b[i / 8] & ~(0x80u >> i % 8)) | bit << (7 - i % 8));
}

static void subnet_node_free(struct subnet_node *n)
{
	if (!n)
		return;
	subnet_node_free(n->child[0]);
	subnet_node_free(n->child[1]);
	free(n);
}

void subnet_set_done(struct subnet_set *set)
{
	for (size_t i = 0; i < ARRAY_LEN(set->roots); i++)
		subnet_node_free(TAKE_PTR(set->roots[i]));
}

static uint8_t free_len_of(const struct subnet_node *n, unsigned depth)
{
	return n ? n->free_len : (uint8_t)depth;
}

static void subnet_node_change(struct subnet_node **at, unsigned depth, const struct net_prefix *p,
			       bool add)
{
	struct subnet_node *n = *at;

	assert(add || (n && (depth < p->len || n->members)));
	if (!n)
		*at = n = xcalloc(1, sizeof *n);
	if (depth < p->len)
		subnet_node_change(&n->child[ip_bit(&p->ip, depth)], depth + 1, p, add);
	else
		n->members = add ? n->members + 1 : n->members - 1;
	if (n->members)
		n->free_len = NONE_FREE;
	else if (n->child[0] || n->child[1])
		n->free_len = MIN_OF(free_len_of(n->child[0], depth + 1),
				     free_len_of(n->child[1], depth + 1));
	else
		free(TAKE_PTR(*at));
}

void subnet_set_add(struct subnet_set *set, const struct net_prefix *subnet)
{
	subnet_node_change(&set->roots[subnet->ip.family == AF_INET6], 0, subnet, true);
}

void subnet_set_remove(struct subnet_set *set, const struct net_prefix *subnet)
{
	subnet_node_change(&set->roots[subnet->ip.family == AF_INET6], 0, subnet, false);
}

bool subnet_set_overlaps(const struct subnet_set *set, const struct net_prefix *subnet,
			 struct net_prefix *ret)
{
	return subnet_set_overlaps_from(set, subnet, 0, ret);
}

bool subnet_set_overlaps_from(const struct subnet_set *set, const struct net_prefix *subnet,
			      unsigned min_len, struct net_prefix *ret)
{
	const struct subnet_node *n = set->roots[subnet->ip.family == AF_INET6];
	struct net_prefix at = {.ip.family = subnet->ip.family};

	for (; n && (!n->members || at.len < min_len); at.len++) {
		unsigned bit = at.len < subnet->len ? ip_bit(&subnet->ip, at.len) : !n->child[0];

		ip_bit_set(&at.ip, at.len, bit);
		n = n->child[bit];
	}
	if (n)
		*ret = at;
	return n;
}

/*
 * Finds the lowest free subnet of length `ret->len` within node `n`, whose prefix `ret` has. If
 * `from` is not NULL, it lies within the node, and subnets before the one that has it are skipped.
 */
static bool subnet_node_find(const struct subnet_node *n, unsigned depth, const struct net_ip *from,
			     struct net_prefix *ret)
{
	if (!n && from)
		*ret = net_prefix_subnet(&(struct net_prefix){*from, ret->len});
	if (!n)
		return true;
	if (n->free_len > ret->len)
		return false;
	for (unsigned bit = from ? ip_bit(from, depth) : 0; bit < 2; bit++, from = NULL) {
		ip_bit_set(&ret->ip, depth, bit);
		if (subnet_node_find(n->child[bit], depth + 1, from, ret))
			return true;
	}
	ip_bit_set(&ret->ip, depth, 0);
	return false;
}

static bool pool_find(const struct subnet_set *set, const struct net_prefix *pool, uint8_t len,
		      const struct net_ip *from, struct net_prefix *ret)
{
	struct net_prefix found = {.ip.family = pool->ip.family, .len = len};

	if (len < pool->len ||
	    !subnet_node_find(set->roots[pool->ip.family == AF_INET6], 0, from, &found) ||
	    !net_prefix_contains(pool, &found.ip))
		return false;
	*ret = found;
	return true;
}

/* Finds the start of the first subnet of length `len` after `p`. Returns false on overflow. */
static bool subnet_after(const struct net_prefix *p, uint8_t len, struct net_ip *ret)
{
	struct net_prefix block = {p->ip, MIN_OF(p->len, len)};

	*ret = net_prefix_subnet(&block).ip;
	for (unsigned i = block.len; i-- > 0;) {
		ip_bit_set(ret, i, !ip_bit(ret, i));
		if (ip_bit(ret, i))
			return true;
	}
	return false;
}

bool subnet_set_next(const struct subnet_set *set, const struct net_prefix *pools, size_t n_pools,
		     uint8_t len, const struct net_prefix *after, struct net_prefix *ret)
{
	for (size_t i = 0; i < n_pools; i++) {
		struct net_prefix pool = net_prefix_subnet(&pools[i]);
		struct net_ip from;

		if (after && net_prefix_overlap(after, &pool) && subnet_after(after, len, &from) &&
		    pool_find(set, &pool, len, &from, ret))
			return true;
		if (pool_find(set, &pool, len, &pool.ip, ret))
			return true;
	}
	return false;
}
