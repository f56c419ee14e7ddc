/*
 * Choosing where each node downloads an image from.
 *
 * README.md explains the reasons for the rules.
 */
#include "manager/share/search.h"

#include <limits.h>
#include <string.h>

#include "base/limits/swarm/share.h"

/* The load of uploading one copy. A downloader splits it evenly over one to four sources. */
#define COPY 12
#define CAPACITY (LIMIT_SHARE_COPIES * COPY)
#define WALLED 3 /* after this many failed sources, only managers are tried */

_Static_assert(LIMIT_SHARE_SOURCES <= 4, "COPY must be divisible by each number of sources");

struct peers {
	struct peer **v;
	size_t n;
};

/* Working state for one round of decisions. */
struct survey {
	struct search *search;
	const struct peer *best;     /* for a tag: the peer whose image defines it */
	struct peers seeders;        /* in order of preference */
	struct peers open, managers; /* the seeders with spare capacity; those that are managers */
	unsigned seeds; /* peers pulling from the registry that have nothing to share yet */
};

struct peer *search_peer(const struct search *s, const char *node)
{
	struct peer *p;

	HASH_FIND_STR(s->peers, node, p);
	return p;
}

bool search_has_holder(const struct search *s)
{
	for (const struct peer *p = s->peers; p; p = p->hh.next)
		if (!p->rank)
			return true;
	return false;
}

bool peer_may_give(const struct peer *seeder, const struct peer *downloader)
{
	return seeder->report.id &&
	       (!seeder->rank || seeder->rank->value < downloader->rank->value);
}

/* Nodes may have different images under one tag. Prefer a manager's, then the newest. */
static bool peer_outweighs(const struct peer *a, const struct peer *b)
{
	if (a->manager != b->manager)
		return a->manager;
	if (a->report.created_ns != b->report.created_ns)
		return a->report.created_ns > b->report.created_ns;
	return strcmp(a->report.id, b->report.id) > 0;
}

static void survey_count(struct survey *v)
{
	struct search *s = v->search;

	for (struct peer *p = s->peers; p; p = p->hh.next)
		p->load = 0;
	for (struct peer *p = s->peers; p; p = p->hh.next) {
		STRS_EACH (node, &p->sources) {
			struct peer *source = search_peer(s, node);

			if (source)
				source->load += COPY / (unsigned)p->sources.n;
		}
		v->seeds += p->kind == SHARE_REGISTRY && !p->report.id;
		if (!s->name.digest && !p->rank && (!v->best || peer_outweighs(p, v->best)))
			v->best = p;
	}
}

/* Prefer workers with the whole image, then workers still downloading. Managers are busy. */
enum seeder_class { SEEDER_WHOLE, SEEDER_ARRIVING, SEEDER_MANAGER, SEEDER_CLASSES };

static enum seeder_class peer_class(const struct peer *p)
{
	if (p->manager)
		return SEEDER_MANAGER;
	return p->rank ? SEEDER_ARRIVING : SEEDER_WHOLE;
}

static void survey_narrow(struct survey *v)
{
	size_t n = 0;

	for (size_t i = 0; i < v->open.n; i++)
		if (v->open.v[i]->load + COPY / LIMIT_SHARE_SOURCES <= CAPACITY)
			v->open.v[n++] = v->open.v[i];
	v->open.n = n;
}

static void survey_make(struct survey *v)
{
	survey_count(v);
	for (enum seeder_class c = 0; c < SEEDER_CLASSES; c++) {
		for (struct peer *p = v->search->peers; p; p = p->hh.next) {
			if (!p->report.id || peer_class(p) != c)
				continue;
			*LIST_ADD(&v->seeders) = p;
			*LIST_ADD(&v->open) = p;
			if (p->manager)
				*LIST_ADD(&v->managers) = p;
		}
	}
	survey_narrow(v);
}

static const struct peers *seeders_for(const struct survey *v, const struct peer *downloader,
				       bool full_too)
{
	if (downloader->report.avoid.n >= WALLED)
		return &v->managers;
	return full_too ? &v->seeders : &v->open;
}

/* Returns true if `seeder` is useful to `downloader`, now or later. */
static bool seeder_fits(const struct survey *v, const struct peer *seeder,
			const struct peer *downloader)
{
	const char *id = downloader->report.id;

	if (!id && v->best)
		id = v->best->report.id;
	return seeder != downloader && (!id || strcmp(id, seeder->report.id) == 0) &&
	       !strs_has(&downloader->report.avoid, seeder->report.node);
}

static bool seeder_exists(const struct survey *v, const struct peer *downloader)
{
	const struct peers *all = seeders_for(v, downloader, true);

	LIST_EACH (seeder, all)
		if (seeder_fits(v, *seeder, downloader))
			return true;
	return false;
}

/* Assigns `n` sources to the downloader, if that many seeders can stay within `capacity`. */
static bool sources_find(const struct survey *v, struct peer *downloader, unsigned n,
			 unsigned capacity)
{
	const struct peers *from = seeders_for(v, downloader, capacity > CAPACITY);
	struct peer *found[LIMIT_SHARE_SOURCES];
	unsigned have = 0;

	for (size_t i = 0; i < from->n && have < n; i++) {
		struct peer *seeder = from->v[i];

		if (seeder->load + COPY / n <= capacity && peer_may_give(seeder, downloader) &&
		    seeder_fits(v, seeder, downloader))
			found[have++] = seeder;
	}
	if (have == 0 || have < n)
		return false;
	if (!v->search->name.digest)
		str_set(&downloader->id, found[0]->report.id);
	for (unsigned i = 0; i < n; i++) {
		found[i]->load += COPY / n;
		strs_add(&downloader->sources, found[i]->report.node);
	}
	return true;
}

/*
 * Returns how many nodes may pull from the registry at once. One failure may be specific to a node.
 * After two, let more nodes pull, so that all tasks report the error quickly.
 */
static unsigned seeds_allowed(const struct search *s)
{
	return s->failures < 2 ? 1 : 4 * s->failures;
}

static enum share_kind peer_decide(struct survey *v, struct peer *p)
{
	bool by_tag = !v->search->name.digest;

	if (by_tag && !p->report.id && !p->report.unlisted && !(v->best && v->best->manager))
		return SHARE_RESOLVE;
	if (by_tag && !v->best)
		return SHARE_REGISTRY;
	for (unsigned n = LIMIT_SHARE_SOURCES; n > 0; n--)
		if (sources_find(v, p, n, CAPACITY))
			return SHARE_TAKE;
	/*
	 * A started download must not wait for capacity: the peers using it may depend on this one.
	 */
	if (p->report.id)
		return sources_find(v, p, 1, UINT_MAX) ? SHARE_TAKE : SHARE_REGISTRY;
	if (seeder_exists(v, p) || (!by_tag && v->seeds >= seeds_allowed(v->search)))
		return SHARE_WAIT;
	v->seeds++;
	return SHARE_REGISTRY;
}

static int peer_compare(const struct peer *a, const struct peer *b)
{
	uint64_t x = a->rank ? a->rank->value : 0, y = b->rank ? b->rank->value : 0;

	return (x > y) - (x < y);
}

unsigned search_decide(struct search *s, uint64_t before_ms, unsigned max,
		       void (*decided)(void *arg, const struct search *s, const struct peer *p),
		       void *arg)
{
	struct survey v = {.search = s};
	unsigned n = 0;

	HASH_SRT(hh, s->peers, peer_compare);
	survey_make(&v);
	for (struct peer *p = s->peers; p && n < max; p = p->hh.next) {
		if (!p->rank || p->kind != SHARE_WAIT || p->arrived_ms >= before_ms)
			continue;
		p->kind = peer_decide(&v, p);
		if (p->kind == SHARE_WAIT)
			continue;
		decided(arg, s, p);
		survey_narrow(&v);
		n++;
	}
	free(v.seeders.v);
	free(v.open.v);
	free(v.managers.v);
	return n;
}
