/*
 * Field tables and comparison of generations. See generation.h.
 */
#include "model/value/generation.h"

#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "base/str.h"

#define T struct ancestor
static const struct field ancestor_fields[] = {
	FIELD_U64(T, 1, number, NULL, 0), FIELD_STR(T, 2, id, NULL, 0),
	FIELD_STR(T, 3, node, NULL, 0),   FIELD_U64(T, 4, version, NULL, 0),
	FIELD_U64(T, 5, index, NULL, 0),  FIELD_U64(T, 6, term, NULL, 0),
	FIELD_U64(T, 7, digest, NULL, 0), FIELD_U64(T, 8, digest_before, NULL, 0),
	FIELD_BOOL(T, 9, copy, NULL, 0),
};
#undef T
TABLE_DEFINE(ancestor, ancestor_fields, TABLE_REST(ancestor));

#define T struct generation
static const struct field generation_fields[] = {
	FIELD_U64(T, 1, number, "Number", 0),
	FIELD_STR(T, 2, id, "ID", FIELD_OMIT),
	FIELD_STR(T, 3, node, "NodeID", FIELD_OMIT),
	FIELD_TIME(T, 4, at, "RecoveredAt", FIELD_OMIT),
	FIELD_U64(T, 5, takeover, "TakeOver", FIELD_OMIT),
	FIELD_LIST(T, 6, ancestors, NULL, 0, ancestor),
};
#undef T
TABLE_DEFINE(generation, generation_fields, TABLE_REST(generation));

static const struct ancestor *ancestor_numbered(const struct generation *g, uint64_t number)
{
	LIST_EACH (a, &g->ancestors)
		if (a->number == number)
			return a;
	return NULL;
}

const struct ancestor *generation_ancestor(const struct generation *g,
					   const struct generation *ancestor)
{
	const struct ancestor *a = ancestor_numbered(g, ancestor->number);

	return a && str_same(a->id, ancestor->id) ? a : NULL;
}

/* If `g` has no record with that number, a lower number is assumed to be an ancestor. */
static bool is_descendant(const struct generation *g, const struct generation *of)
{
	return g->number > of->number &&
	       (!ancestor_numbered(g, of->number) || generation_ancestor(g, of));
}

enum generation_order generation_compare(const struct generation *own,
					 const struct generation *other)
{
	if (own->number == other->number && (own->number == 0 || str_same(own->id, other->id)))
		return GENERATION_SAME;
	if (own->takeover != other->takeover)
		return other->takeover > own->takeover ? GENERATION_TAKEOVER : GENERATION_OLDER;
	if (is_descendant(other, own))
		return GENERATION_NEWER;
	return is_descendant(own, other) ? GENERATION_OLDER : GENERATION_RIVAL;
}

bool generation_is_from_copy(const struct generation *g, const struct generation *ancestor)
{
	LIST_EACH (a, &g->ancestors)
		if (a->number >= ancestor->number && a->copy)
			return true;
	return false;
}

void generation_ancestor_add(struct generation *g, const struct ancestor *base)
{
	struct ancestor *a;

	if (g->ancestors.n >= LIMIT_ANCESTORS) {
		table_done(&ancestor_table, &g->ancestors.v[0]);
		memmove(g->ancestors.v, g->ancestors.v + 1, --g->ancestors.n * sizeof *a);
	}
	a = LIST_ADD(&g->ancestors);
	table_copy(&ancestor_table, a, base);
	a->number = g->number;
	str_set(&a->id, g->id);
}
