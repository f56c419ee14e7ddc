/*
 * The host's events.
 *
 * Watchers receive them as they happen. The last LIMIT_EVENTS are retained for later clients.
 * The swarm's events have a ring of their own, because health checks would soon displace them.
 */
#include <assert.h>
#include <string.h>

#include "agent/engine/engine_impl.h"
#include "base/clock.h"
#include "base/limits/engine.h"
#include "base/limits/swarm/activity.h"
#include "base/time/retention.h"

static void kept_done(struct kept_event *k)
{
	free((char *)k->event.type);
	free((char *)k->event.action);
	free((char *)k->event.id);
	free((char *)k->event.scope);
	free((char *)k->event.stack);
	strmap_done(&k->attributes);
	*k = (struct kept_event){0};
}

static struct kept_event *event_ring_at(const struct event_ring *r, size_t i)
{
	return i < r->n ? &r->v[(r->at + i) % r->size] : NULL;
}

/* Returns the slot for a new event. If the ring is full, it still holds the oldest one. */
static struct kept_event *event_ring_add(struct event_ring *r, size_t size)
{
	assert(size > 0);
	if (!r->v)
		*r = (struct event_ring){.v = xcalloc(size, sizeof *r->v), .size = size};
	if (r->n == size)
		r->at = (r->at + 1) % size;
	else
		r->n++;
	return &r->v[(r->at + r->n - 1) % size];
}

static void event_ring_done(struct event_ring *r)
{
	for (size_t i = 0; i < r->n; i++)
		kept_done(&r->v[i]);
	free(r->v);
	*r = (struct event_ring){0};
}

void events_done(struct engine *engine)
{
	event_ring_done(&engine->local_events);
	event_ring_done(&engine->swarm_events);
}

void engine_watch_add(struct engine *engine, struct engine_watch *w)
{
	w->prev = NULL;
	w->next = engine->watches;
	if (w->next)
		w->next->prev = w;
	engine->watches = w;
}

/* Safe to call from a callback, because it advances the delivery cursor. */
void engine_watch_remove(struct engine *engine, struct engine_watch *w)
{
	if (engine->watch_next == w)
		engine->watch_next = w->next;
	if (w->prev)
		w->prev->next = w->next;
	else
		engine->watches = w->next;
	if (w->next)
		w->next->prev = w->prev;
	w->prev = w->next = NULL;
}

void engine_event(struct engine *engine, const struct engine_event *ev)
{
	struct kept_event *k = ev->scope && strcmp(ev->scope, "swarm") == 0
				       ? event_ring_add(&engine->swarm_events,
							retention_records(LIMIT_SWARM_EVENTS))
				       : event_ring_add(&engine->local_events, LIMIT_EVENTS);
	struct engine_watch *outer = engine->watch_next;

	kept_done(k);
	k->number = engine->counters.events++;
	k->event = (struct engine_event){.type = xstrdup(ev->type),
					 .action = xstrdup(ev->action),
					 .id = xstrdup(ev->id),
					 .scope = xstrdup(ev->scope ? ev->scope : "local"),
					 .time_ns = ev->time_ns ? ev->time_ns : clock_wall_ns(),
					 .attributes = &k->attributes,
					 .stack = xstrdup(ev->stack)};
	for (size_t i = 0; ev->attributes && i < ev->attributes->n; i++)
		strmap_set(&k->attributes, ev->attributes->v[i].key, ev->attributes->v[i].value);
	for (struct engine_watch *w = engine->watches; w; w = engine->watch_next) {
		engine->watch_next = w->next;
		w->event(w->arg, &k->event);
	}
	engine->watch_next = outer;
}

void engine_notify_ready(struct engine *engine, const struct container *c)
{
	for (const struct engine_watch *w = engine->watches; w; w = w->next)
		if (w->ready)
			w->ready(w->arg, c);
}

void engine_events_each(struct engine *engine, void (*cb)(void *arg, const struct engine_event *ev),
			void *arg)
{
	for (size_t i = 0, j = 0;;) {
		const struct kept_event *local = event_ring_at(&engine->local_events, i);
		const struct kept_event *swarm = event_ring_at(&engine->swarm_events, j);

		if (local && (!swarm || local->number < swarm->number)) {
			cb(arg, &local->event);
			i++;
		} else if (swarm) {
			cb(arg, &swarm->event);
			j++;
		} else {
			return;
		}
	}
}
