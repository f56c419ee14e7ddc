/*
 * The life cycle of a container.
 *
 * Its phase (enum container_phase in agent/engine/engine.h) changes only through
 * container_phase_apply(), which follows the table in container_phase.c.
 * docs/design/containers.md has the invariants.
 */
#pragma once

#include "agent/engine/engine.h"

enum phase_event {
	PHASE_ON_RESTORE, /* the daemon has started */
	PHASE_ON_START,
	PHASE_ON_SPAWN,
	PHASE_ON_SPAWNED,
	PHASE_ON_RUNNING, /* the shim has executed the command, or the daemon has reconnected */
	PHASE_ON_KILL,    /* SIGKILL was sent */
	PHASE_ON_LOST,    /* the connection to the shim has ended without an exit status */
	PHASE_ON_EXIT,
	PHASE_ON_FAILED,
	PHASE_ON_STOP,    /* it stays stopped */
	PHASE_ON_RESTART, /* it will be started again */
	PHASE_ON_REMOVE,
	PHASE_ON_DELETED,
	PHASE_EVENTS
};

/* Returns the phase that follows `event`, or PHASE_COUNT if the event is illegal in `phase`. */
enum container_phase container_phase_next(enum container_phase phase, enum phase_event event);
/*
 * Advances the phase, and sets the status that the new phase implies. The caller stores that. An
 * illegal event is a bug, and aborts the process.
 */
void container_phase_apply(struct container *c, enum phase_event event);
