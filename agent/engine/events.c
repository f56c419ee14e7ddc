/*
 * The host's events.
 *
 * Watchers receive them as they happen. The last LIMIT_EVENTS are retained for later clients.
 * The swarm's events have a ring of their own, because health checks would soon displace them.
 */
#include <string.h>

#include "agent/engine/engine_impl.h"
#include "base/clock.h"
#include "base/limits/engine.h"
#include "base/limits/swarm/activity.h"

static size_t text_size(const char *text)
{
	return text ? strlen(text) + 1 : 0;
}

/* Copies a string, which may be NULL, to `*at` and advances that. */
static char *text_append(char **at, const char *text)
{
	char *copy = text ? *at : NULL;

	if (text)
		*at = mempcpy(copy, text, text_size(text));
	return copy;
}

/* Copies the event into one allocation, which begins with the array of its attributes. */
static void kept_init(struct kept_event *k, const struct engine_event *ev)
{
	const struct strmap attributes = ev->attributes ? *ev->attributes : (struct strmap){0};
	const char **const texts[] = {&k->event.type, &k->event.action, &k->event.id,
				      &k->event.scope, &k->event.stack};
	size_t size = attributes.n * sizeof *attributes.v;
	char *at;

	k->event = *ev;
	k->event.scope = ev->scope ? ev->scope : "local";
	k->event.time_ns = ev->time_ns ? ev->time_ns : clock_wall_ns();
	k->event.attributes = &k->attributes;
	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		size += text_size(*texts[i]);
	LIST_EACH (a, &attributes)
		size += text_size(a->key) + text_size(a->value);
	k->attributes = (struct strmap){.v = xmalloc(size), .n = attributes.n};
	at = (char *)(k->attributes.v + attributes.n);
	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		*texts[i] = text_append(&at, *texts[i]);
	for (size_t i = 0; i < attributes.n; i++) {
		k->attributes.v[i].key = text_append(&at, attributes.v[i].key);
		k->attributes.v[i].value = text_append(&at, attributes.v[i].value);
	}
}

static void kept_done(struct kept_event *k)
{
	free(k->attributes.v);
	*k = (struct kept_event){0};
}

static struct kept_event *event_ring_at(const struct event_ring *r, size_t i)
{
	return i < r->n ? &r->v[(r->at + i) % r->size] : NULL;
}

/* Returns the slot for a new event. If the ring is full, it still holds the oldest one. */
static struct kept_event *event_ring_add(struct event_ring *r, size_t size)
{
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
				       ? event_ring_add(&engine->swarm_events, LIMIT_SWARM_EVENTS)
				       : event_ring_add(&engine->local_events, LIMIT_EVENTS);
	struct engine_watch *outer = engine->watch_next;

	kept_done(k);
	k->number = engine->counters.events++;
	kept_init(k, ev);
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
