/*
 * The container of one RUN step.
 *
 * It has a shim, a runtime directory and endpoints like any container, but the engine does not
 * store or list it, and it emits no events. A thread of the builder drives it and blocks meanwhile.
 */
#pragma once

#include "agent/build/loop_call.h"
#include "agent/engine/engine_impl.h"
#include "builder/run/process.h"
#include "runtime/container/shim/shim_client.h"

/* What all steps share. It does not change. */
struct step_host {
	struct engine *engine; /* off the event loop, only its settings may be read */
	struct loop_calls *calls;
	const char *dir; /* the parent of the runtime directories */
};

struct step {
	const struct step_host *host;
	const struct build_process *process;
	struct container *c; /* the event loop uses it only during a call */
	char *dir;
	int64_t pids_limit;
	struct strs warnings; /* about discarded limits, until they are in the step's output */
	bool dns;
	int netns; /* the network namespace of another container that it joins, or -1 */
	struct shim_client shim;
	struct shim_fds fds;
};

/* ---- step.c ---- */

/* Implements build_host.run. */
int step_run(const struct step_host *host, const struct build_process *process,
	     struct build_exit *ret, struct err *e);

/* ---- step_container.c: the parts that run on the event loop ---- */

/* Sets `c` and `dir`, and validates the settings. */
int step_container_create(struct step *s, struct err *e);
/* Reserves its addresses, and writes its network files. */
int step_network_prepare(struct step *s, struct err *e);
/* Creates its endpoints in the namespace that the shim has created. */
int step_network_connect(struct step *s, struct err *e);
/* Undoes the two functions above, even if they have failed. */
void step_network_release(struct step *s);

/* ---- step_dir.c ---- */

/* Writes the shim's input to the runtime directory, and mounts the sources of the mounts there. */
int step_dir_fill(const struct step *s, struct err *e);
/* Unmounts everything in a runtime directory, and removes it. */
int step_dir_remove(const char *dir, struct err *e);

/* ---- step_wait.c ---- */

/* Starts the process, and forwards its output until it has exited. */
int step_start_and_wait(struct step *s, struct build_exit *ret, struct err *e);

/* ---- step_sweep.c ---- */

/* Starts removing an earlier daemon's steps. Call it on the event loop, before any new one. */
void steps_sweep(const struct step_host *host);
