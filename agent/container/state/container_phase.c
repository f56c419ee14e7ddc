/*
 * The table of transitions of a container's life cycle. See container_phase.h.
 */
#include "agent/container/state/container_phase.h"

#include <assert.h>

#include "base/log.h"
#include "base/mem.h"

static const struct {
	enum container_phase from;
	enum phase_event event;
	enum container_phase to;
} transitions[] = {
	{PHASE_STOPPED, PHASE_ON_RESTORE, PHASE_RESTORING},
	{PHASE_STOPPED, PHASE_ON_START, PHASE_PREPARING},
	{PHASE_STOPPED, PHASE_ON_RESTART, PHASE_RESTARTING}, /* "on-failure" after a reboot */
	{PHASE_STOPPED, PHASE_ON_REMOVE, PHASE_REMOVING},
	{PHASE_STOPPED, PHASE_ON_DELETED, PHASE_REMOVED}, /* its creation has failed */
	{PHASE_RESTARTING, PHASE_ON_START, PHASE_PREPARING},
	{PHASE_RESTARTING, PHASE_ON_STOP, PHASE_STOPPED},

	{PHASE_PREPARING, PHASE_ON_SPAWN, PHASE_SPAWNING},
	{PHASE_PREPARING, PHASE_ON_FAILED, PHASE_FAILING},
	{PHASE_SPAWNING, PHASE_ON_SPAWNED, PHASE_LAUNCHING},
	{PHASE_SPAWNING, PHASE_ON_FAILED, PHASE_FAILING},
	{PHASE_LAUNCHING, PHASE_ON_RUNNING, PHASE_RUNNING},
	{PHASE_LAUNCHING, PHASE_ON_FAILED, PHASE_ABORTING},
	{PHASE_LAUNCHING, PHASE_ON_LOST, PHASE_ABORTING},
	{PHASE_LAUNCHING, PHASE_ON_EXIT, PHASE_FAILING},
	{PHASE_ABORTING, PHASE_ON_FAILED, PHASE_ABORTING}, /* the start has noticed the loss */
	{PHASE_ABORTING, PHASE_ON_LOST, PHASE_ABORTING},
	{PHASE_ABORTING, PHASE_ON_EXIT, PHASE_FAILING},
	{PHASE_FAILING, PHASE_ON_FAILED, PHASE_FAILING}, /* the start has noticed the exit */
	{PHASE_FAILING, PHASE_ON_STOP, PHASE_STOPPED},
	{PHASE_FAILING, PHASE_ON_RESTART, PHASE_RESTARTING},

	{PHASE_RUNNING, PHASE_ON_KILL, PHASE_KILLING},
	{PHASE_RUNNING, PHASE_ON_LOST, PHASE_LOST},
	{PHASE_RUNNING, PHASE_ON_EXIT, PHASE_RELEASING},
	{PHASE_KILLING, PHASE_ON_KILL, PHASE_KILLING},
	{PHASE_KILLING, PHASE_ON_LOST, PHASE_LOST},
	{PHASE_KILLING, PHASE_ON_EXIT, PHASE_RELEASING},
	{PHASE_LOST, PHASE_ON_KILL, PHASE_LOST},
	{PHASE_LOST, PHASE_ON_EXIT, PHASE_RELEASING},
	{PHASE_RELEASING, PHASE_ON_STOP, PHASE_STOPPED},
	{PHASE_RELEASING, PHASE_ON_RESTART, PHASE_RESTARTING},
	{PHASE_RELEASING, PHASE_ON_REMOVE, PHASE_REMOVING},

	{PHASE_REMOVING, PHASE_ON_REMOVE, PHASE_REMOVING},
	{PHASE_REMOVING, PHASE_ON_FAILED, PHASE_DEAD},
	{PHASE_REMOVING, PHASE_ON_DELETED, PHASE_REMOVED},
	{PHASE_DEAD, PHASE_ON_REMOVE, PHASE_REMOVING},

	{PHASE_RESTORING, PHASE_ON_RUNNING, PHASE_RUNNING},
	{PHASE_RESTORING, PHASE_ON_LOST, PHASE_LOST},
	{PHASE_RESTORING, PHASE_ON_EXIT, PHASE_RELEASING},
	{PHASE_RESTORING, PHASE_ON_STOP, PHASE_STOPPED},
	{PHASE_RESTORING, PHASE_ON_RESTART, PHASE_RESTARTING},
	{PHASE_RESTORING, PHASE_ON_REMOVE, PHASE_REMOVING},
	{PHASE_RESTORING, PHASE_ON_FAILED, PHASE_DEAD},
};

enum container_phase container_phase_next(enum container_phase phase, enum phase_event event)
{
	for (size_t i = 0; i < ARRAY_LEN(transitions); i++)
		if (transitions[i].from == phase && transitions[i].event == event)
			return transitions[i].to;
	return PHASE_COUNT;
}

static enum container_status_kind status_in(enum container_phase phase,
					    enum container_status_kind before)
{
	switch (phase) {
	case PHASE_STOPPED:
		return before == CONTAINER_CREATED ? CONTAINER_CREATED : CONTAINER_EXITED;
	case PHASE_RUNNING:
		return CONTAINER_RUNNING;
	case PHASE_RESTARTING:
		return CONTAINER_RESTARTING;
	case PHASE_REMOVING:
		return CONTAINER_REMOVING;
	case PHASE_DEAD:
		return CONTAINER_DEAD;
	default:
		return before;
	}
}

void container_phase_apply(struct container *c, enum phase_event event)
{
	enum container_phase next = container_phase_next(c->phase, event);

	if (next == PHASE_COUNT)
		log_error("container %s: event %d is illegal in phase %d", c->id, (int)event,
			  (int)c->phase);
	assert(next != PHASE_COUNT);
	c->phase = next;
	c->status = status_in(next, c->status);
}
