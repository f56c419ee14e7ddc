/*
 * A cursor over the store's history, for GET /watch.
 *
 * A watcher filters the changes and renders them as lines of JSON. It does no I/O; watch.c connects
 * it to a client.
 *
 * A watcher shows what a list would show to its client. A secret or config that enters or leaves
 * that view, because it is superseded or changes its stack, appears to be created or removed. A
 * service that changes its stack takes its tasks along without a change to them, so the client has
 * to list again.
 */
#pragma once

#include "api/cluster/swarm.h"
#include "api/query.h"

struct watcher {
	const struct store *store;
	const struct history *history;
	const struct access_token *token; /* the client's, or NULL */
	struct filters filters;
	uint64_t place; /* the position of the next change to examine */
	uint64_t held;  /* the position of a matching change that is not yet written */
	bool has_held;
	bool stale;    /* it has stopped at a service that entered or left the token's stacks */
	uint64_t done; /* all matching changes up to this version are written */
	uint64_t looked_version; /* the version of the change that was examined last */
	unsigned passed;         /* changes examined since the last line */
};

/* The filter keys that GET /watch accepts, NULL-terminated. */
extern const char *const watch_filter_keys[];
/* Validates the values of the filters kind and action. Returns 0 or -EINVAL. */
int watch_filters_check(const struct filters *f, struct err *e);
/*
 * Starts after version `from`, and appends a progress line. On success, takes ownership of
 * `filters`. `token` may be NULL, and must outlive the watcher. Returns -EOVERFLOW if the history
 * no longer reaches back that far, or if a service has entered or left the token's stacks since.
 */
int watcher_begin(struct watcher *w, const struct store *s, const struct history *h,
		  const struct access_token *token, uint64_t from, struct filters *filters,
		  struct buf *ret, struct err *e);
void watcher_done(struct watcher *w);
/*
 * Appends lines until `ret` has `enough` bytes or a work limit is reached. Returns true if it
 * should be called again. If `stale` is set afterwards, the watch must be ended.
 */
bool watcher_lines(struct watcher *w, size_t enough, struct buf *ret);
/* Appends the final line, with the reason and the version from which to resume. */
void watcher_end(const struct watcher *w, const char *why, struct buf *ret);
