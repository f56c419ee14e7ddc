/*
 * A timer queue for controllers.
 *
 * It is a min-heap of (time, ID) pairs with at most one entry per ID. The caller supplies the
 * current time.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "manager/store/idset.h"

struct wake {
	int64_t at_ns;
	struct idset_entry *entry; /* its number is the index in the heap */
};

struct wakes {
	struct idset ids;
	struct wake *heap;
	size_t n, cap;
};

/* Sets the time at which the ID is due, replacing any previous time. */
void wakes_set(struct wakes *w, const char *id, int64_t at_ns);
void wakes_clear(struct wakes *w, const char *id);
/* Returns the earliest time, or INT64_MAX if the queue is empty. */
int64_t wakes_next(const struct wakes *w);
/* Returns the ID that is most overdue at `now_ns`, or NULL. It is valid until it is cleared. */
const char *wakes_due(const struct wakes *w, int64_t now_ns);
void wakes_done(struct wakes *w);
