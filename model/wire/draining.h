/*
 * What managers tell each other while tasks leave the balancers (manager/session/draining.h).
 */
#pragma once

#include "base/table/table.h"

/* The kernel of this node has all that follows from the store up to `version`. */
struct drain_mark {
	uint32_t node_number;
	uint64_t version;
	struct table_rest *rest;
};
extern const struct table drain_mark_table;

struct drain_note {
	uint64_t wanted; /* the sender waits for all nodes to reach this version; 0: for none */
	bool again;      /* it may have missed what was said before */
	LIST_OF(struct drain_mark) nodes; /* of those in session with the sender */
	struct table_rest *rest;
};
extern const struct table drain_note_table;
