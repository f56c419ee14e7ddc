/*
 * Compaction of stopped containers. README.md describes the design.
 */
#pragma once

#include "agent/container/state/container_live.h"

/* Compacts the container and frees `l`, unless it is running or in use. */
void container_compact(struct container_live *l);
/*
 * Notes a use of the container. If it is stopped, it is compacted in a later event-loop iteration,
 * once enough others have been used.
 */
void container_touch(struct container_live *l);
/* Returns the entry's container, after expanding it if it is compact. This counts as a use. */
struct container *container_expand(struct engine *engine, struct container_entry *entry);
