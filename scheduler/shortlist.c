/*
 * Finding the best nodes of a large cluster without examining all of them.
 *
 * If n nodes are eligible and have no task of the service, the n that rank highest among those are
 * the best for n tasks. They are the ones with the fewest tasks overall, and the first by the hash
 * that breaks ties. Such a shortlist usually exists, unless the service is about as large as the
 * cluster or its constraints exclude most nodes.
 *
 * The nodes are divided into buckets by their hash, and a binary tree above the buckets has the
 * lowest task count in each range. A placement's seed decides at each level which half comes first,
 * and sched_tie() breaks ties in the same order. The shortlist therefore gives the same result as
 * ranking all nodes.
 */
#include "scheduler/placing.h"

#define BUCKET_NODES 8  /* a bucket has between this and twice as many nodes, on average */
#define NODES_MIN 64    /* a smaller cluster has a single bucket, and no shortlists */
#define FAILURES_MAX 16 /* each candidate is compared with each of the service's failures */
#define NO_NODE UINT32_MAX

/* ---- The buckets ---- */

/* Returns the number of buckets, a power of two. It depends only on the cluster's current size. */
static size_t buckets_wanted(const struct scheduler *s)
{
	return s->n_known < NODES_MIN
		       ? 1
		       : (size_t)1 << (63 - __builtin_clzll(s->n_known / BUCKET_NODES));
}

uint64_t sched_tie(const struct scheduler *s, const struct sched_node *node, uint64_t seed)
{
	uint64_t buckets = buckets_wanted(s), within = sched_mix(seed ^ node->hash);
	int bits = __builtin_ctzll(buckets);

	return bits ? (node->hash ^ seed) << (64 - bits) | within >> bits : within;
}

void sched_loads_done(struct sched_loads *l)
{
	free(l->buckets);
	free(l->lowest);
	free(l->stale);
	*l = (struct sched_loads){0};
}

void sched_loads_touch(struct sched_loads *l, const struct sched_node *node)
{
	size_t i = node->hash & (l->n - 1);

	if (!l->n || l->buckets[i].stale)
		return;
	l->buckets[i].stale = true;
	l->stale[l->n_stale++] = (uint32_t)i;
}

static void loads_build(struct scheduler *s)
{
	struct sched_loads *l = &s->loads;

	l->n = buckets_wanted(s);
	l->buckets = xcalloc(l->n, sizeof *l->buckets);
	l->stale = xcalloc(l->n, sizeof *l->stale);
	l->lowest = xcalloc(2 * l->n, sizeof *l->lowest);
	for (size_t i = 0; i < 2 * l->n; i++)
		l->lowest[i] = NO_NODE;
	for (size_t i = 0; i < s->n_nodes; i++) {
		struct sched_node *node = s->nodes[i];
		struct sched_bucket *bucket = node ? &l->buckets[node->hash & (l->n - 1)] : NULL;

		if (!node || !node->n)
			continue;
		node->next_in_bucket = bucket->first;
		bucket->first = node;
		sched_loads_touch(l, node);
	}
	s->work += s->n_nodes;
}

/* Brings the tree up to date with the buckets whose nodes have changed. */
static void loads_refresh(struct sched_loads *l)
{
	while (l->n_stale > 0) {
		size_t i = l->stale[--l->n_stale];
		uint32_t lowest = NO_NODE;

		l->buckets[i].stale = false;
		for (struct sched_node *node = l->buckets[i].first; node;
		     node = node->next_in_bucket)
			if (node->ready)
				lowest = MIN_OF(lowest, node->active);
		for (i += l->n; i > 0 && l->lowest[i] != lowest; i /= 2) {
			l->lowest[i] = lowest;
			lowest = MIN_OF(lowest, l->lowest[i ^ 1]);
		}
	}
}

/* ---- The search ---- */

struct shortlist {
	struct scheduler *s;
	struct placing *p;
	const struct sched_service *service; /* may be NULL */
	uint64_t seed;
	int64_t now_ns;
	uint32_t load;      /* the task count of the nodes that this pass collects */
	uint32_t next_load; /* the lowest higher count that it has seen */
	size_t found, wanted;
	size_t examined, examined_max;
};

static bool shortlist_is_over(const struct shortlist *l)
{
	return l->found >= l->wanted || l->examined > l->examined_max;
}

static bool shortlist_takes(const struct shortlist *l, const struct sched_node *node)
{
	const struct sched_service *service = l->service;

	for (size_t i = 0; service && i < service->n_failures; i++)
		if (service->failures[i].node == node &&
		    sched_is_failing(&service->failures[i], l->p->needs.g->template_version,
				     l->now_ns))
			return false;
	return !sched_count_of(service, node) &&
	       sched_filter_node(&l->p->needs, node, 0) == FILTER_NONE &&
	       !sched_is_last_resort(l->s, node);
}

static void bucket_search(struct shortlist *l, const struct sched_bucket *bucket)
{
	for (struct sched_node *node = bucket->first; node; node = node->next_in_bucket) {
		l->examined++;
		if (node->ready && node->active > l->load)
			l->next_load = MIN_OF(l->next_load, node->active);
		else if (node->active == l->load && shortlist_takes(l, node))
			l->p->heap[l->found++] =
				(struct sched_rank){.total = node->active,
						    .tie = sched_tie(l->s, node, l->seed),
						    .node = node};
	}
}

/* Searches below position `at` of the tree, which covers `width` buckets. */
static void range_search(struct shortlist *l, size_t at, size_t width)
{
	const struct sched_loads *loads = &l->s->loads;
	size_t first = 2 * at + ((l->seed & width / 2) != 0);

	if (shortlist_is_over(l))
		return;
	if (loads->lowest[at] > l->load) {
		l->next_load = MIN_OF(l->next_load, loads->lowest[at]);
	} else if (width == 1) {
		bucket_search(l, &loads->buckets[at - loads->n]);
	} else {
		range_search(l, first, width / 2);
		range_search(l, first ^ 1, width / 2);
	}
}

size_t sched_shortlist(struct scheduler *s, struct placing *p, size_t n, uint64_t seed,
		       int64_t now_ns)
{
	struct shortlist l = {.s = s,
			      .p = p,
			      .service = sched_service_find(s, p->needs.g->service),
			      .seed = seed,
			      .now_ns = now_ns,
			      .wanted = n,
			      .examined_max = s->n_known / 2};

	if (s->n_known < NODES_MIN || s->no_shortlists || p->tree.keys.n ||
	    (l.service && l.service->n_failures > FAILURES_MAX) ||
	    n + (l.service ? l.service->n_counts : 0) > s->n_known)
		return 0;
	if (!s->loads.n)
		loads_build(s);
	loads_refresh(&s->loads);
	for (l.load = s->loads.lowest[1]; l.load != NO_NODE && !shortlist_is_over(&l);
	     l.load = l.next_load) {
		l.next_load = NO_NODE;
		range_search(&l, 1, s->loads.n);
	}
	s->work += l.examined;
	return l.found >= n ? l.found : 0;
}
