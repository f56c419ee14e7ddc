/*
 * Startup and shutdown of the container module, called by agent/host.c.
 */
#pragma once

#include "agent/engine/engine_impl.h"

/* What a crash has left behind. */
struct containers_left {
	struct strs unknown;    /* runtime directories of unknown containers */
	struct strs incomplete; /* IDs of containers whose creation was interrupted */
};

/* Opens and loads containers.db. It blocks. Call containers_free() even after a failure. */
int containers_open(struct engine *engine, struct err *err);
/* Finds out what happened to the containers and their execs while the daemon was down. */
void containers_restore(struct engine *engine);
void containers_left_find(struct engine *engine, struct containers_left *ret);
/* Removes what `left` lists, on the thread pool. Failures are logged. */
void containers_left_remove(struct engine *engine, const struct containers_left *left);
void containers_left_done(struct containers_left *left);

/* Adds the container counts to `ret`. */
void containers_count(const struct engine *engine, struct engine_info *ret);
/* Appends a warning of `info` for each container that waits for an address of the host. */
void containers_warn(const struct engine *engine, struct strs *ret);

/* Shutdown, step 1: ends log and statistics streams, and operations that wait for an exit. */
void containers_close(struct engine *engine);
/* Step 2, once no operation is running: stops all observers and closes the shim connections. */
void containers_detach(struct engine *engine);
/* Step 3: frees the memory. The containers keep running. */
void containers_free(struct engine *engine);
