/*
 * The host's events.
 *
 * Watchers receive them as they happen. The last LIMIT_EVENTS are retained for later clients.
 */
#include "agent/engine/engine_impl.h"
#include "base/clock.h"
#include "base/limits/engine.h"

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

void events_done(struct engine *engine)
{
	for (size_t i = 0; i < LIMIT_EVENTS; i++)
		kept_done(&engine->events[i]);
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
	size_t at = (engine->events_at + engine->n_events) % LIMIT_EVENTS;
	struct kept_event *k = &engine->events[at];
	struct engine_watch *outer = engine->watch_next;

	if (engine->n_events == LIMIT_EVENTS)
		engine->events_at = (engine->events_at + 1) % LIMIT_EVENTS;
	else
		engine->n_events++;
	engine->counters.events++;
	kept_done(k);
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
	for (size_t i = 0; i < engine->n_events; i++)
		cb(arg, &engine->events[(engine->events_at + i) % LIMIT_EVENTS].event);
}
