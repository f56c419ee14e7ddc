/*
 * Control over the containers that can write to some local volumes. Call it on the event loop.
 *
 * `volumes` has their names as its keys, and is read only during the call.
 */
#pragma once

#include "agent/engine/engine.h"

struct writers_freeze;

/*
 * Freezes every such container, suspends their probes, and delays the start of others. Each shim
 * thaws its container after `limit_ms`, even if the daemon has died. Freezes may overlap. `done` is
 * called once, from the loop, unless engine_writers_thaw() comes first.
 */
struct writers_freeze *engine_writers_freeze(struct engine *engine, const struct strmap *volumes,
					     uint64_t limit_ms, engine_done done, void *arg);
/*
 * Ends and frees the freeze, also one that has failed. Returns 0 only if nothing can have written
 * since `done`, and -ETIMEDOUT if the limit has passed.
 */
int engine_writers_thaw(struct writers_freeze *f, struct err *e);
