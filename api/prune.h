/*
 * What pruning containers, networks and volumes has in common.
 */
#pragma once

#include "agent/engine/engine.h"
#include "api/query.h"

/* Whether the filters "label" and "label!" let an object with these labels be removed. */
bool prune_labels_allow(const struct filters *f, const struct strmap *labels);
/* The event at its end. */
void prune_announce(struct engine *e, const char *type, int64_t reclaimed);
