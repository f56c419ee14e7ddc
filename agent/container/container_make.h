/*
 * Two parts of making a container: trying whether it could be started, and marking what is not
 * complete yet. On the pool.
 */
#pragma once

#include "agent/engine/engine_impl.h"
#include "runtime/image/snapshot/snapshot.h"

/*
 * Whether a container with its files in `dir` could be started. Its specification is made, and
 * judged by all that will read it at the start. See container_trial.c.
 */
int container_try(const struct engine *e, const struct container *c,
		  const struct snapshot *snapshot, const char *dir, struct err *err);

/* ---- container_unmade.c: containers that are not in the database yet ---- */

/* Before anything is made. */
int unmade_begin(const struct container *c, const char *dir, struct err *e);
/* Afterwards: the database has it. */
void unmade_end(const char *dir);
/* Removes everything that was made for it, also after a crash of the daemon. */
int unmade_undo(const struct engine *e, const char *id, struct err *err);
/* The ids of containers that a crash left incomplete. */
void unmade_find(struct engine *e, struct strs *ret);
