/*
 * The order of an upgrade, and when a node may restart. See order.h.
 */
#include "cli/provision/order.h"

#include <string.h>

static int order_rank(const struct node *n)
{
	return !n->manager ? 2 : n->manager->leader ? 1 : 0;
}

static bool order_is_before(const struct node *a, const struct node *b)
{
	if (order_rank(a) != order_rank(b))
		return order_rank(a) < order_rank(b);
	return strverscmp(provision_node_name(a), provision_node_name(b)) < 0;
}

const struct node *order_next(const struct provision *p, const struct strmap *pending)
{
	const struct node *next = NULL;

	LIST_EACH (n, &p->nodes.list)
		if ((!next || order_is_before(n, next)) && strmap_get(pending, n->o.id))
			next = n;
	return next;
}

static size_t order_count_managers(const struct provision *p)
{
	size_t count = 0;

	LIST_EACH (n, &p->nodes.list)
		count += n->manager != NULL;
	return count;
}

bool order_quorum_is_fragile(const struct provision *p)
{
	return order_count_managers(p) < 3;
}

static int order_check_quorum(const struct provision *p, const struct node *next, struct err *e)
{
	size_t managers = order_count_managers(p), remaining = 0;
	const struct node *faulty = NULL;

	LIST_EACH (n, &p->nodes.list) {
		if (!n->manager || n == next)
			continue;
		if (provision_node_fault(n))
			faulty = n;
		else
			remaining++;
	}
	if (!faulty || remaining > managers / 2)
		return 0;
	return err_set(e, -EINPROGRESS,
		       "the swarm would lose its quorum, because the manager %s is %s; repair or "
		       "demote it",
		       provision_node_name(faulty), provision_node_fault(faulty));
}

int order_check_safe(const struct provision *p, const struct strs *selected,
		     const struct node *next, struct err *e)
{
	if (next && next->manager && order_check_quorum(p, next, e) < 0)
		return -EINPROGRESS;
	LIST_EACH (n, &p->nodes.list)
		if (provision_node_fault(n) && strs_has(selected, n->o.id))
			return err_set(
				e, -EINPROGRESS,
				"the node %s is %s; repair it, or leave it out with --skip %s",
				provision_node_name(n), provision_node_fault(n),
				provision_node_name(n));
	return 0;
}
