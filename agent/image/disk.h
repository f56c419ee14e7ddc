/*
 * The disk monitor's life cycle, for agent/host.c. Its interface is agent/engine/engine_disk.h.
 */
#pragma once

#include "agent/engine/engine_disk.h"

struct disk *disk_new(struct engine *engine);
/* Stops the measurements. A collection ends after its current step, and holds the engine. */
void disk_close(struct disk *d);
void disk_free(struct disk *d); /* accepts NULL */
/* Measures the disk, and adds a warning for `docker info` if it is nearly full. */
void disk_warnings(const struct disk *d, struct strs *ret);
/* Returns a sentence about the logs if they take much of a nearly full disk, or else NULL. */
const char *disk_logs_text(const struct disk *d);
