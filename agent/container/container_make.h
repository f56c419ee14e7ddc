/*
 * Helpers for creating a container: a dry run of its start, and the incomplete-container marker.
 */
#pragma once

#include "agent/engine/engine_impl.h"
#include "runtime/image/snapshot/snapshot.h"

/*
 * Returns a container with an ID and all defaults, which the engine neither stores nor lists. On
 * success the members of `spec` are moved. Call it on the event loop.
 */
int container_new_internal(const struct engine *engine, struct container_create *spec,
			   struct container **ret, struct err *err);

/*
 * Checks that a container with its files in `dir` could start, by building its spec and running the
 * validation that a start would. It blocks.
 */
int container_dry_run(const struct engine *engine, const struct container *c,
		      const struct snapshot *snapshot, const char *dir, struct err *err);

/* ---- container_incomplete.c: containers that have no durable record yet ---- */

/* Creates the container's directory with the marker. Call this before creating anything else. */
int incomplete_mark(const struct container *c, const char *dir, struct err *e);
/* Removes the marker, once the record is stored. */
void incomplete_unmark(const char *dir);
/* Removes everything that was created for the container, also after a daemon crash. It blocks. */
int incomplete_remove(const struct engine *engine, const char *id, struct err *err);
/* Appends the IDs of the containers that a crash left incomplete. */
void incomplete_find(struct engine *engine, struct strs *ret);
