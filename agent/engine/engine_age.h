/*
 * The evidence that a node needs before it deletes something because of its age.
 */
#pragma once

#include <stdint.h>

struct engine;

/*
 * Returns a date (ns) such that everything dated up to it has existed for `age_ns` of the daemon's
 * running time, whatever the wall clock has done. Call it on the event loop.
 */
int64_t engine_age_cutoff(struct engine *engine, int64_t age_ns);
