/*
 * The host's events.
 *
 * Watchers receive them as they happen. The last LIMIT_EVENTS are retained for later clients.
 * The swarm's events have a ring of their own, because health checks would soon displace them.
 */
#include <assert.h>
#include <string.h>

#include "agent/engine/engine_events.h"
#include "agent/engine/engine_impl.h"
#include "base/clock.h"
#include "base/limits/engine.h"
#include "base/limits/swarm/activity.h"
#include "base/table/table_packed.h"
#include "base/time/retention.h"

/* A retained event. It is one allocation. */
struct kept_event {
	struct engine_event event;
	struct strmap attributes;
	uint64_t number; /* orders the events of different rings */
};
#define TEXT_FIELD(m) \
	FIELD_PLAIN(struct kept_event, 0, event.m, FIELD_TYPE_STR, const char *, #m, 0)
static const struct field kept_event_fields[] = {
	TEXT_FIELD(type),  TEXT_FIELD(action),
	TEXT_FIELD(id),    TEXT_FIELD(scope),
	TEXT_FIELD(stack), FIELD_STRMAP(struct kept_event, 0, attributes, "attributes", 0),
};
static TABLE_DEFINE(kept_event, kept_event_fields);

static struct kept_event *event_ring_at(const struct event_ring *r, size_t i)
{
	return i < r->n ? r->v[(r->at + i) % r->size] : NULL;
}

/* Takes ownership of the event. If the ring is full, it frees the oldest one. */
static void event_ring_add(struct event_ring *r, size_t size, struct kept_event *k)
{
	struct kept_event **slot;

	assert(size > 0);
	if (!r->v)
		*r = (struct event_ring){.v = xcalloc(size, sizeof k), .size = size};
	slot = &r->v[(r->at + r->n) % size];
	free(*slot);
	*slot = k;
	if (r->n == size)
		r->at = (r->at + 1) % size;
	else
		r->n++;
}

static void event_ring_done(struct event_ring *r)
{
	for (size_t i = 0; i < r->n; i++)
		free(r->v[i]);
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
	struct kept_event borrowed = {.event = *ev, .number = engine->counters.events++}, *k;
	struct engine_watch *outer = engine->watch_next;

	borrowed.event.scope = ev->scope ? ev->scope : "local";
	borrowed.event.time_ns = ev->time_ns ? ev->time_ns : clock_wall_ns();
	if (ev->attributes)
		borrowed.attributes = *ev->attributes;
	k = table_dup_packed(&kept_event_table, &borrowed);
	k->event.attributes = &k->attributes;
	if (strcmp(k->event.scope, "swarm") == 0)
		event_ring_add(&engine->swarm_events, retention_records(LIMIT_SWARM_EVENTS), k);
	else
		event_ring_add(&engine->local_events, LIMIT_EVENTS, k);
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
