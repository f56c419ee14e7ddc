/*
 * Assigns the shares of a service's connections to its backends.
 */
#include <assert.h>

#include "base/limits/network/balancer.h"
#include "base/mem.h"
#include "net/balance/balance.h"

#define SOURCE_SHARES 1024u /* minimum; changing the number remaps all clients */
#define SOURCE_EACH 8u      /* minimum average number of shares per backend */

static uint32_t common_divisor(uint32_t a, uint32_t b)
{
	while (b) {
		uint32_t rest = a % b;

		a = b;
		b = rest;
	}
	return a;
}

/*
 * Returns the weights scaled down as far as their proportions allow, or approximately if their sum
 * is too large. The caller frees the array.
 */
static uint32_t *weights_reduce(const struct net_backends *ends, size_t *ret_sum)
{
	uint32_t *weights = xcalloc(ends->n, sizeof *weights), unit = 0;
	uint64_t sum = 0;

	LIST_EACH (end, ends) {
		unit = common_divisor(unit, end->weight);
		sum += end->weight;
	}
	unit = MAX_OF(unit, (uint32_t)(sum / (LIMIT_BALANCE_SLOTS + 1) + 1));
	*ret_sum = 0;
	for (size_t i = 0; i < ends->n; i++) {
		weights[i] = MAX_OF(ends->v[i].weight / unit, 1u);
		*ret_sum += weights[i];
	}
	return weights;
}

/* Each node starts with a local backend, so that not all nodes pick the same one after a change. */
static size_t first_backend(const struct net_backends *ends)
{
	size_t first = 0;

	for (size_t i = 0; i < ends->n; i++) {
		if (ends->v[i].here && ends->v[i].turn == 1)
			return i;
		first = ends->v[i].here ? i : first;
	}
	return first;
}

/* Copies the turns that are still in range from `was`, and marks them in `taken`. */
static void turns_keep(struct net_backends *ends, const struct net_backends *was, bool *taken)
{
	size_t at = 0;

	LIST_EACH (end, ends) {
		while (at < was->n && net_ip_compare(&was->v[at].ip, &end->ip) < 0)
			at++;
		end->turn = at < was->n && net_ip_equal(&was->v[at].ip, &end->ip)
				    ? was->v[at++].turn
				    : 0;
		if (end->turn > ends->n)
			end->turn = 0;
		taken[end->turn] = true;
	}
}

void net_turns_assign(struct net_backends *ends, const struct net_backends *was)
{
	auto_free bool *taken = xcalloc(ends->n + 1, sizeof *taken);
	struct net_backend *leader = NULL, *local;
	uint32_t turn = 0;
	size_t first;

	if (!ends->n)
		return;
	turns_keep(ends, was, taken);
	first = first_backend(ends);
	for (size_t i = 0; i < ends->n; i++) {
		struct net_backend *end = &ends->v[(first + i) % ends->n];

		while (!end->turn)
			end->turn = taken[++turn] ? 0 : turn;
		if (end->turn == 1)
			leader = end;
	}
	local = &ends->v[first];
	if (leader && local->here) {
		leader->turn = local->turn;
		local->turn = 1;
	}
}

/* Interleaved weighted round-robin: the first rounds contain only the heaviest backends. */
static uint32_t *shares_in_turn(const struct net_backends *ends, size_t *ret_n)
{
	auto_free uint32_t *weights = weights_reduce(ends, ret_n);
	uint32_t *shares = xcalloc(*ret_n, sizeof *shares), most = 0;
	size_t n = 0, first = first_backend(ends);

	if (*ret_n == ends->n && ends->v[0].turn) {
		for (size_t i = 0; i < ends->n; i++)
			shares[ends->v[i].turn - 1] = (uint32_t)i;
		return shares;
	}
	for (size_t i = 0; i < ends->n; i++)
		most = MAX_OF(most, weights[i]);
	for (uint32_t round = most; round > 0; round--)
		for (size_t i = 0; i < ends->n; i++)
			if (weights[(first + i) % ends->n] >= round)
				shares[n++] = (uint32_t)((first + i) % ends->n);
	return shares;
}

/* The SplitMix64 finaliser. It must not change, because nodes of all versions must agree on it. */
static uint64_t scramble(uint64_t x)
{
	x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
	x = (x ^ x >> 27) * 0x94d049bb133111ebu;
	return x ^ x >> 31;
}

/* Weighted rendezvous hashing: a backend gets one hash per unit of weight, and the highest wins. */
static uint32_t share_draw(const struct net_backends *ends, uint64_t share, uint32_t unit)
{
	uint64_t highest = 0;
	uint32_t winner = 0;

	for (size_t i = 0; i < ends->n; i++) {
		uint64_t lot = scramble(ends->v[i].key) + share;

		for (uint32_t left = MAX_OF(ends->v[i].weight / unit, 1u); left > 0; left--) {
			lot = scramble(lot);
			if (lot < highest)
				continue;
			highest = lot;
			winner = (uint32_t)i;
		}
	}
	return winner;
}

static uint32_t *shares_by_source(const struct net_backends *ends, size_t *ret_n)
{
	size_t n = SOURCE_SHARES;
	uint64_t sum = 0;
	uint32_t *shares;

	while (n < ends->n * SOURCE_EACH && n < LIMIT_BALANCE_SLOTS)
		n *= 4;
	LIST_EACH (end, ends)
		sum += end->weight;
	shares = xcalloc(n, sizeof *shares);
	for (size_t i = 0; i < n; i++)
		shares[i] = share_draw(ends, i, (uint32_t)(sum / LIMIT_BALANCE_SLOTS + 1));
	*ret_n = n;
	return shares;
}

static uint32_t *shares_by_method(const struct net_backends *ends, bool by_source, size_t *ret_n)
{
	return by_source && ends->n > 1 ? shares_by_source(ends, ret_n)
					: shares_in_turn(ends, ret_n);
}

/* Returns the shares that the canaries, or the others, would have alone, as indexes into `ends`. */
static uint32_t *shares_of_kind(const struct net_backends *ends, bool canary, bool by_source,
				size_t *ret_n)
{
	auto_free struct net_backend *v = xcalloc(ends->n, sizeof *v);
	auto_free uint32_t *index = xcalloc(ends->n, sizeof *index);
	struct net_backends kind = {.v = v};
	uint32_t *shares;

	for (uint32_t i = 0; i < ends->n; i++) {
		if (ends->v[i].canary != canary)
			continue;
		index[kind.n] = i;
		v[kind.n] = ends->v[i];
		v[kind.n++].turn = 0;
	}
	shares = shares_by_method(&kind, by_source, ret_n);
	for (size_t i = 0; i < *ret_n; i++)
		shares[i] = index[shares[i]];
	return shares;
}

/*
 * Gives the canaries their part of the shares, evenly spaced, so that it also holds for a few
 * connections. With `by_source`, the remaining shares keep the backends that they had before.
 */
static uint32_t *shares_with_canaries(const struct net_backends *ends, bool by_source,
				      size_t *ret_n)
{
	size_t count[2], next[2] = {0}, n;
	auto_free uint32_t *others = shares_of_kind(ends, false, by_source, &count[false]);
	auto_free uint32_t *canaries = shares_of_kind(ends, true, by_source, &count[true]);
	uint32_t *shares;

	assert(count[false] && count[true]);
	if (by_source)
		n = MAX_OF(count[false], (size_t)SOURCE_SHARES);
	else
		n = ((count[false] + count[true]) * 2 / NET_CANARY_SCALE + 1) * NET_CANARY_SCALE;
	shares = xcalloc(n, sizeof *shares);
	for (size_t i = 0; i < n; i++) {
		bool canary = (i + 1) * ends->canary_part % NET_CANARY_SCALE < ends->canary_part;
		size_t at = (by_source ? i : next[canary]++) % count[canary];

		shares[i] = canary ? canaries[at] : others[at];
	}
	*ret_n = n;
	return shares;
}

uint32_t *net_shares(const struct net_backends *ends, bool by_source, size_t *ret_n)
{
	size_t canaries = 0;

	*ret_n = 0;
	if (!ends->n)
		return NULL;
	LIST_EACH (end, ends)
		canaries += end->canary;
	return canaries && canaries < ends->n ? shares_with_canaries(ends, by_source, ret_n)
					      : shares_by_method(ends, by_source, ret_n);
}
