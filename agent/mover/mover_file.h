/*
 * The file in which a node keeps its orders and their results across restarts.
 */
#pragma once

#include "agent/mover/mover_impl.h"

/* Returns whether the order's names are safe to use in paths. */
bool order_is_valid(const struct volume_order *o);
/* Appends an activity with a copy of the order. `phase` is ACTIVITY_NEW or ACTIVITY_LOADED. */
struct activity *activity_add(struct mover_state *m, const struct volume_order *o,
			      enum activity_phase phase);

/* Adds the stored activities and their context. If it cannot, it logs that and lowers `trust`. */
void mover_file_read(struct mover_state *m);
/* Encodes them into `m->saving`, without secrets. */
void mover_file_encode(struct mover_state *m);
/* Stores `m->saving` durably. It blocks. */
int mover_file_write(const struct mover_state *m, struct err *e);
