/*
 * The controllers' timer queue, a binary heap with a hash index.
 */
#include "manager/store/wakes.h"

#include <string.h>

/* Orders by time, then by ID, so that the result does not depend on insertion order. */
static bool wake_before(struct wake a, struct wake b)
{
	return a.at_ns != b.at_ns ? a.at_ns < b.at_ns : strcmp(a.entry->id, b.entry->id) < 0;
}

static void heap_put(struct wakes *w, size_t place, struct wake wake)
{
	w->heap[place] = wake;
	wake.entry->number = place;
}

/* Puts a wake-up at `place`, and sifts it up or down to restore the heap order. */
static void heap_fix(struct wakes *w, size_t place, struct wake moving)
{
	while (place > 0 && wake_before(moving, w->heap[(place - 1) / 2])) {
		heap_put(w, place, w->heap[(place - 1) / 2]);
		place = (place - 1) / 2;
	}
	for (;;) {
		size_t child = 2 * place + 1;

		if (child >= w->n)
			break;
		if (child + 1 < w->n && wake_before(w->heap[child + 1], w->heap[child]))
			child++;
		if (!wake_before(w->heap[child], moving))
			break;
		heap_put(w, place, w->heap[child]);
		place = child;
	}
	heap_put(w, place, moving);
}

void wakes_set(struct wakes *w, const char *id, int64_t at_ns)
{
	struct idset_entry *entry = idset_put(&w->ids, id);

	if (idset_count(&w->ids) > w->n) {
		if (w->n == w->cap) {
			w->cap = w->cap ? w->cap * 2 : 16;
			w->heap = xreallocarray(w->heap, w->cap, sizeof *w->heap);
		}
		entry->number = w->n++;
	}
	heap_fix(w, entry->number, (struct wake){at_ns, entry});
}

void wakes_clear(struct wakes *w, const char *id)
{
	struct idset_entry *entry = idset_find(&w->ids, id);

	if (!entry)
		return;
	if (entry->number != --w->n)
		heap_fix(w, entry->number, w->heap[w->n]);
	idset_drop(&w->ids, entry);
}

int64_t wakes_next(const struct wakes *w)
{
	return w->n ? w->heap[0].at_ns : INT64_MAX;
}

const char *wakes_due(const struct wakes *w, int64_t now_ns)
{
	return wakes_next(w) <= now_ns && w->n ? w->heap[0].entry->id : NULL;
}

void wakes_done(struct wakes *w)
{
	idset_done(&w->ids);
	free(w->heap);
	*w = (struct wakes){0};
}
