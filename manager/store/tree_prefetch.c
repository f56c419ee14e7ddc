/*
 * Interleaved searches that prefetch their paths. See tree_prefetch.h.
 */
#include "manager/store/tree_prefetch.h"

#include "base/mem.h"
#include "manager/store/tree_impl.h"

#define OBJECT_BYTES 576 /* of a usual task, with its strings */
#define NEST_BYTES 128   /* of a nest, with its counts and its ID */

void tree_prefetch_object(const struct object *o)
{
	bytes_prefetch(o, OBJECT_BYTES);
}

/* Reads what the previous step has prefetched, and prefetches the next. Returns false at the end.
 */
static bool search_step(struct tree_prefetch *p)
{
	const struct tree *t = p->tree;
	unsigned i;
	bool equal;

	if (p->found) {
		*p = (struct tree_prefetch){.tree = ((const struct tree_nest *)p->found)->tree,
					    .rank = p->nested_rank};
		bytes_prefetch(p->tree, TREE_LEAF_BYTES);
		return true;
	}
	if (!t)
		return false;
	i = tree_ranks_below(t, p->rank);
	equal = i < t->n && t->entries[i].rank == p->rank;
	if (!t->leaf) {
		p->tree = tree_children(t)[equal || i == 0 ? i : i - 1];
		bytes_prefetch(p->tree, TREE_LEAF_BYTES);
		return true;
	}
	if (!equal || !p->nested) {
		if (equal)
			tree_prefetch_object(t->entries[i].object);
		return false;
	}
	p->found = t->entries[i].object;
	bytes_prefetch(p->found, NEST_BYTES);
	return true;
}

void tree_prefetch(struct tree_prefetch *v, size_t n)
{
	while (n > 0) {
		size_t kept = 0;

		for (size_t i = 0; i < n; i++)
			if (search_step(&v[i]))
				v[kept++] = v[i];
		n = kept;
	}
}
