/*
 * The list of managers that other nodes are given; see managers.h.
 */
#include "manager/rules/cluster/managers.h"

#include "base/mem.h"
#include "manager/store/store_index.h"

void managers_list(const struct store *s, struct session_manager **ret_v, size_t *ret_n)
{
	const struct node *n;
	struct store_search w;
	LIST_OF(struct session_manager) list = {0};

	store_search_start(&w, s, store_range_all(KIND_NODE, INDEX_MANAGER));
	while ((n = store_search_next(&w))) {
		struct session_manager *m;

		if (n->spec.role != ROLE_MANAGER || !n->manager || !n->manager->addr)
			continue;
		m = LIST_ADD(&list);
		m->node = xstrdup(n->o.id);
		m->addr = xstrdup(n->manager->addr);
	}
	*ret_v = list.v;
	*ret_n = list.n;
}
