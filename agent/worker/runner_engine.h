/*
 * The runner that is backed by this host's engine. The node layer creates it.
 */
#pragma once

#include "agent/engine/engine.h"
#include "agent/worker/runner.h"
#include "agent/worker/task_container.h"

struct runner_engine;

/* Copies the strings of `node`, and borrows its permit. */
struct runner_engine *runner_engine_new(struct engine *engine, const struct task_node *node);
/* Call this after worker_close(). Operations in progress keep the runner until they complete. */
void runner_engine_free(struct runner_engine *r);
struct runner runner_engine_runner(struct runner_engine *r);
