/*
 * A real store, to which a test adds a cluster and nodes.
 */
#pragma once

#include "unit/mocked/rig.h"

#include "manager/store/store.h"

static struct store *objects;

/* Takes ownership of the object. */
static inline void store_add(struct object *o)
{
	struct store_result result;
	struct changes changes;

	changes_init(&changes);
	changes_create(&changes, o);
	store_apply_changes(objects, &changes, &result);
	assert_int_equal(result.verdict, STORE_APPLIED);
	changes_done(&changes);
}

/* Returns a ready node for store_add(). It is a worker if `raft_id` is 0. */
static inline struct node *node_with(const char *id, uint64_t raft_id)
{
	struct node *n = object_new(KIND_NODE, id, 1);

	n->status.state = NODE_READY;
	n->status.addr = xstrdup("192.0.2.9");
	n->spec.role = raft_id ? ROLE_MANAGER : ROLE_WORKER;
	if (raft_id) {
		n->manager = xcalloc(1, sizeof *n->manager);
		n->manager->raft_id = raft_id;
		n->manager->addr = xstrdup("192.0.2.9:2377");
	}
	return n;
}
