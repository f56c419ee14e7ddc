/*
 * Tracking which nodes have or need each image.
 */
#include "manager/share/tracker.h"

#include <string.h>

#include "base/limits/swarm/share.h"
#include "manager/share/search.h"

#define GATHER_MS 100           /* wait for more holders of a digest once one is known */
#define LOOKUP_INTERVAL_MS 1000 /* minimum interval between lookups */
#define ONE_BY_ONE 64 /* retry up to this many nodes individually; beyond that, broadcast */
/*
 * Lookup results are cached, so that a rolling update does not query all nodes for every task. A
 * tag can move at any time, so its results are cached only in proportion to the cost of a lookup.
 */
#define REMEMBER_MS 30000
#define REMEMBER_TAG_MS 10 /* per node queried */
#define SWEEP_MS 1000
#define DECISIONS 64 /* maximum per step */

struct tracker {
	struct tracker_config config;
	struct search *searches;
	struct rank *ranks;
	uint64_t last_rank;
	uint64_t swept_ms;
};

/* ---- Ranks ---- */

/* References the node's rank. `known` is the rank that an earlier leader assigned, or 0. */
static struct rank *rank_take(struct tracker *t, const char *node, uint64_t known)
{
	size_t n = strlen(node) + 1;
	struct rank *r;

	HASH_FIND_STR(t->ranks, node, r);
	if (!r) {
		r = xcalloc(1, sizeof *r + n);
		memcpy(r->node, node, n);
		r->value = known && known < UINT64_MAX / 2 ? known : t->last_rank + 1;
		t->last_rank = MAX_OF(t->last_rank, r->value);
		HASH_ADD_STR(t->ranks, node, r);
	}
	r->wants++;
	return r;
}

static void rank_give_back(struct tracker *t, struct rank *r)
{
	if (--r->wants > 0)
		return;
	HASH_DEL(t->ranks, r);
	free(r);
}

/* ---- Peers ---- */

static void peer_send_order(void *arg, const struct search *s, const struct peer *p)
{
	const struct tracker *t = arg;
	struct share_source sources[LIMIT_SHARE_SOURCES]; /* borrowed, like the whole order */
	struct share_order o = {.name = s->name,
				.kind = p->kind,
				.node = p->report.node,
				.rank = p->rank->value,
				.id = p->id,
				.sources.v = sources};

	STRS_EACH (node, &p->sources) {
		const struct peer *source = search_peer(s, node);

		if (source)
			sources[o.sources.n++] =
				(struct share_source){.node = node, .addr = source->report.addr};
	}
	t->config.order(t->config.arg, &o);
}

static void peer_undecide(struct search *s, struct peer *p)
{
	p->kind = SHARE_WAIT;
	strs_done(&p->sources);
	str_set(&p->id, NULL);
	s->changed = true;
}

static void peer_drop(struct tracker *t, struct search *s, struct peer *p)
{
	peer_undecide(s, p);
	if (p->rank) {
		rank_give_back(t, p->rank);
		s->wanting--;
	}
	HASH_DEL(s->peers, p);
	table_done(&share_report_table, &p->report);
	free(p);
}

static struct peer *peer_add(struct search *s, const struct share_report *r, bool manager)
{
	struct peer *p = xcalloc(1, sizeof *p);

	table_copy(&share_report_table, &p->report, r);
	p->manager = manager;
	HASH_ADD_KEYPTR(hh, s->peers, p->report.node, strlen(p->report.node), p);
	s->changed = true;
	return p;
}

/* Returns true if the peer can still follow its current order. */
static bool peer_order_holds(const struct search *s, const struct peer *p)
{
	if (p->kind == SHARE_RESOLVE)
		return !p->report.unlisted;
	STRS_EACH (node, &p->sources) {
		const struct peer *source = search_peer(s, node);

		if (!source || !peer_may_give(source, p) || strs_has(&p->report.avoid, node))
			return false;
	}
	return true;
}

static void peer_update(struct search *s, struct peer *p, const struct share_report *r)
{
	if (!table_equal(&share_report_table, &p->report, r)) {
		char *key = TAKE_PTR(p->report.node); /* the hash table points to it */

		table_done(&share_report_table, &p->report);
		table_copy(&share_report_table, &p->report, r);
		free(p->report.node);
		p->report.node = key;
		s->changed = true;
	}
	if (r->at_registry && p->kind != SHARE_REGISTRY) {
		peer_undecide(s, p);
		p->kind = SHARE_REGISTRY;
	} else if (!peer_order_holds(s, p)) {
		peer_undecide(s, p);
	}
}

/* ---- Searches ---- */

/* Sends or repeats the lookup. Orders can be lost when a session or the leader changes. */
static void search_request(struct tracker *t, struct search *s, uint64_t now_ms)
{
	struct share_order o = {.name = s->name, .kind = SHARE_LOOKUP};

	s->resent_ms = now_ms;
	if (now_ms == s->lookup_ms || idset_count(&s->awaited) > ONE_BY_ONE) {
		t->config.order(t->config.arg, &o);
		return;
	}
	IDSET_EACH (node, &s->awaited) {
		o.node = node->id;
		t->config.order(t->config.arg, &o);
	}
}

static void search_start_lookup(struct tracker *t, struct search *s, uint64_t now_ms)
{
	t->config.nodes(t->config.arg, &s->awaited);
	s->lookup_ms = now_ms;
	s->fresh_ms = REMEMBER_MS;
	if (!s->name.digest)
		s->fresh_ms = MIN_OF(s->fresh_ms, idset_count(&s->awaited) * REMEMBER_TAG_MS);
	search_request(t, s, now_ms);
}

static struct search *search_new(struct tracker *t, const char *key, const struct share_name *name,
				 uint64_t now_ms)
{
	struct search *s = xcalloc(1, sizeof *s);

	s->key = xstrdup(key);
	table_copy(&share_name_table, &s->name, name);
	HASH_ADD_KEYPTR(hh, t->searches, s->key, strlen(s->key), s);
	search_start_lookup(t, s, now_ms);
	return s;
}

static void search_free(struct tracker *t, struct search *s)
{
	struct peer *p, *next;

	HASH_ITER (hh, s->peers, p, next)
		peer_drop(t, s, p);
	HASH_DEL(t->searches, s);
	idset_done(&s->awaited);
	table_done(&share_name_table, &s->name);
	free(s->key);
	free(s);
}

static bool search_is_remembered(const struct search *s, uint64_t now_ms)
{
	return now_ms < s->lookup_ms + s->fresh_ms && search_has_holder(s);
}

static void search_wanted(struct tracker *t, struct search *s, const struct share_report *r,
			  bool manager, uint64_t now_ms)
{
	struct peer *p = search_peer(s, r->node);

	if (p && (!p->rank || (p->report.id && !r->id))) /* it lost the image or restarted */
		peer_drop(t, s, TAKE_PTR(p));
	if (!p) {
		if (!s->awaited.head && now_ms >= s->lookup_ms + LOOKUP_INTERVAL_MS &&
		    !search_is_remembered(s, now_ms))
			search_start_lookup(t, s, now_ms);
		p = peer_add(s, r, manager);
		p->rank = rank_take(t, r->node, r->rank);
		p->arrived_ms = now_ms;
		s->wanting++;
	}
	p->reported_ms = now_ms;
	peer_update(s, p, r);
	peer_send_order(t, s, p);
}

/*
 * Handles any report other than SHARE_PENDING. LIMIT_SHARE_HOLDERS does not apply to existing
 * peers, which may be sources, or to nodes that could decide what a tag means.
 */
static void search_record_response(struct tracker *t, struct search *s,
				   const struct share_report *r, bool manager)
{
	struct peer *p = search_peer(s, r->node);
	bool fits = p || manager || r->created_ns > s->newest_ns ||
		    HASH_COUNT(s->peers) - s->wanting < LIMIT_SHARE_HOLDERS;

	if (p) {
		s->failures += r->state == SHARE_FAILED && p->kind == SHARE_REGISTRY;
		peer_drop(t, s, p);
	}
	if (r->state != SHARE_HAS || !r->id || !fits)
		return;
	(void)peer_add(s, r, manager);
	s->newest_ns = MAX_OF(s->newest_ns, r->created_ns);
}

/* Repeats or times out the lookup. Returns the next deadline, or UINT64_MAX if none is pending. */
static uint64_t search_await(struct tracker *t, struct search *s, uint64_t now_ms)
{
	uint64_t until_ms = s->lookup_ms;

	if (!s->awaited.head)
		return UINT64_MAX;
	until_ms += s->name.digest && search_has_holder(s) ? GATHER_MS : LIMIT_SHARE_LOOKUP_MS;
	if (now_ms >= until_ms) {
		idset_done(&s->awaited);
		s->changed = true;
		return UINT64_MAX;
	}
	if (now_ms >= s->resent_ms + LOOKUP_INTERVAL_MS)
		search_request(t, s, now_ms);
	return MIN_OF(until_ms, s->resent_ms + LOOKUP_INTERVAL_MS);
}

static void search_sweep(struct tracker *t, struct search *s, uint64_t now_ms)
{
	struct peer *p, *next;

	HASH_ITER (hh, s->peers, p, next)
		if (!t->config.is_up(t->config.arg, p->report.node) ||
		    (p->rank && now_ms >= p->reported_ms + LIMIT_SHARE_SILENCE_MS))
			peer_drop(t, s, p);
}

/* ---- The tracker ---- */

void tracker_report(struct tracker *t, const struct share_report *r, bool manager, uint64_t now_ms)
{
	auto_free char *key = xasprintf("%s\n%s\n%s", r->name.ref, str_or_empty(r->name.digest),
					r->name.platform);
	bool wants = r->state == SHARE_PENDING;
	struct search *s;

	HASH_FIND_STR(t->searches, key, s);
	if (!s && !wants)
		return;
	if (!s && HASH_COUNT(t->searches) >= LIMIT_SHARE_SEARCHES) { /* the node will retry */
		t->config.order(t->config.arg,
				&(struct share_order){.name = r->name, .node = r->node});
		return;
	}
	if (!s)
		s = search_new(t, key, &r->name, now_ms);
	if (wants)
		search_wanted(t, s, r, manager, now_ms);
	else
		search_record_response(t, s, r, manager);
	if (idset_remove(&s->awaited, r->node) && !s->awaited.head)
		s->changed = true;
}

uint64_t tracker_step(struct tracker *t, uint64_t now_ms)
{
	bool sweeps = now_ms >= t->swept_ms + SWEEP_MS;
	unsigned left = DECISIONS;
	struct search *s, *next;
	uint64_t due_ms;

	if (sweeps)
		t->swept_ms = now_ms;
	due_ms = t->swept_ms + SWEEP_MS;
	HASH_ITER (hh, t->searches, s, next) {
		uint64_t await_ms = search_await(t, s, now_ms);
		uint64_t before_ms = s->awaited.head ? s->lookup_ms : UINT64_MAX;

		due_ms = MIN_OF(due_ms, await_ms);
		if (sweeps)
			search_sweep(t, s, now_ms);
		if (!s->wanting && !search_is_remembered(s, now_ms)) {
			search_free(t, s);
		} else if (s->changed && left) {
			left -= search_decide(s, before_ms, left, peer_send_order, t);
			s->changed = left == 0;
		}
	}
	if (!t->searches)
		return UINT64_MAX;
	return left ? due_ms : now_ms;
}

struct tracker *tracker_new(const struct tracker_config *config)
{
	struct tracker *t = xcalloc(1, sizeof *t);

	t->config = *config;
	return t;
}

void tracker_free(struct tracker *t)
{
	struct search *s, *next;

	if (!t)
		return;
	HASH_ITER (hh, t->searches, s, next)
		search_free(t, s);
	free(t);
}
