/*
 * Helpers for pruning containers, networks and volumes.
 */
#pragma once

#include "agent/engine/engine.h"
#include "api/query.h"

/* Returns whether the filters "label" and "label!" allow removing an object with these labels. */
bool prune_labels_allow(const struct filters *f, const struct strmap *labels);
/* Emits the "prune" event, with the number of bytes reclaimed. */
void prune_announce(struct engine *engine, const char *type, int64_t reclaimed);
