/*
 * A cursor over the store's history, for GET /watch.
 *
 * A watcher filters the changes and renders them as lines of JSON. It does no I/O; watch.c connects
 * it to a client.
 */
#pragma once

#include "api/cluster/swarm.h"
#include "api/query.h"

struct watcher {
	const struct store *store;
	const struct history *history;
	struct filters filters;
	uint64_t place; /* the position of the next change to examine */
	uint64_t held;  /* the position of a matching change that is not yet written */
	bool has_held;
	uint64_t done;           /* all matching changes up to this version are written */
	uint64_t looked_version; /* the version of the change that was examined last */
	unsigned passed;         /* changes examined since the last line */
};

/* The filter keys that GET /watch accepts, NULL-terminated. */
extern const char *const watch_filter_keys[];
/* Validates the values of the filters kind and action. Returns 0 or -EINVAL. */
int watch_filters_check(const struct filters *f, struct err *e);
/*
 * Starts after version `from`, and appends a progress line. On success, takes ownership of
 * `filters`. Returns -EOVERFLOW if the history no longer reaches back that far.
 */
int watcher_begin(struct watcher *w, const struct store *s, const struct history *h, uint64_t from,
		  struct filters *filters, struct buf *ret, struct err *e);
void watcher_done(struct watcher *w);
/*
 * Appends lines until `ret` has `enough` bytes or a work limit is reached. Returns true if it
 * should be called again.
 */
bool watcher_lines(struct watcher *w, size_t enough, struct buf *ret);
/* Appends the final line, with the reason and the version from which to resume. */
void watcher_end(const struct watcher *w, const char *why, struct buf *ret);
