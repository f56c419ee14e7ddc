/*
 * Emitting and watching events. A part of the engine's public interface (engine.h).
 */
#pragma once

#include <string.h>

#include "agent/engine/engine.h"

struct engine_event {
	const char *type; /* container, image, network, service, node, … */
	const char *action;
	const char *id;
	const char *scope; /* local, swarm */
	int64_t time_ns;
	const struct strmap *attributes;
	const char *stack; /* not shown: the stack of a stored object or ""; NULL for the host */
};
/* Returns whether the event reports a container's start, exit or change of health. */
static inline bool engine_event_is_state(const struct engine_event *ev)
{
	static const char health[] = "health_status";

	return strcmp(ev->type, "container") == 0 &&
	       (strcmp(ev->action, "die") == 0 || strcmp(ev->action, "start") == 0 ||
		strncmp(ev->action, health, sizeof health - 1) == 0);
}
struct engine_watch {
	void (*event)(void *arg, const struct engine_event *ev);
	/*
	 * Called when c->awaits_listener is cleared, PHASE_RELEASING begins, or c->readiness or
	 * the failure of a probe changes. May be NULL.
	 */
	void (*ready)(void *arg, const struct container *c);
	void *arg;
	struct engine_watch *prev, *next; /* private to the engine */
};
void engine_watch_add(struct engine *engine, struct engine_watch *w);
void engine_watch_remove(struct engine *engine, struct engine_watch *w);
/* Delivers an event to all watchers and keeps a copy among the last LIMIT_EVENTS. */
void engine_event(struct engine *engine, const struct engine_event *ev);
/* Calls the `ready` callback of every watcher. */
void engine_notify_ready(struct engine *engine, const struct container *c);
/* Calls `cb` for each retained event, oldest first. */
void engine_events_each(struct engine *engine, void (*cb)(void *arg, const struct engine_event *ev),
			void *arg);
