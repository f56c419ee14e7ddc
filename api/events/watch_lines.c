/*
 * Renders the store's history as lines of JSON. See watch.h.
 *
 * One version may have several changes. The last line of each version is marked, so that a client
 * knows up to which version it has everything.
 */
#include <inttypes.h>
#include <string.h>

#include "api/events/watch.h"
#include "api/host/networks.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"

#define VISITED_MAX 4096                         /* changes examined in one event-loop iteration */
#define PROGRESS_AFTER (LIMIT_WATCH_CHANGES / 8) /* filtered changes before a progress line */

const char *const watch_filter_keys[] = {"kind", "id", "action", "service", "node", NULL};

static const char *const kinds[] = {"node", "service", "task", "network", "secret", "config"};
static const char *const actions[] = {
	[HISTORY_CREATE] = "create", [HISTORY_UPDATE] = "update", [HISTORY_REMOVE] = "remove"};

static int line_values_check(const struct filters *f, const char *key, const char *const *allowed,
			     size_t n, struct err *e)
{
	const char *value;

	for (size_t i = 0; (value = filters_value(f, key, i)); i++) {
		bool found = false;

		for (size_t k = 0; k < n; k++)
			found = found || strcmp(allowed[k], value) == 0;
		if (!found)
			return err_set(e, -EINVAL, "invalid filter '%s=%.40s'", key, value);
	}
	return 0;
}

int watch_filters_check(const struct filters *f, struct err *e)
{
	int rc = line_values_check(f, "kind", kinds, ARRAY_LEN(kinds), e);

	return rc == 0 ? line_values_check(f, "action", actions, ARRAY_LEN(actions), e) : rc;
}

/* The filters service and node match that object itself and its tasks. */
static bool line_is_of(const struct filters *f, const char *key, const struct object *o)
{
	const struct task *t = (const struct task *)o;
	const char *id;

	if (!filters_has(f, key))
		return true;
	if (o->kind != KIND_TASK)
		return strcmp(key, object_kind_name(o->kind)) == 0 && filters_match(f, key, o->id);
	id = strcmp(key, "node") == 0 ? t->node : t->service;
	return id && filters_match(f, key, id);
}

/* Returns whether a list would show `o`, which is the entry's object or its earlier state. */
static bool line_is_visible(const struct watcher *w, const struct history_entry *e,
			    const struct object *o)
{
	if (o->kind == KIND_TEMPLATE ||
	    ((o->kind == KIND_SECRET || o->kind == KIND_CONFIG) && secret_is_superseded(o)))
		return false;
	return access_sees(w->token, w->store, e->service ? &e->service->o : o);
}

static bool line_moves_service(const struct watcher *w, const struct history_entry *e)
{
	return e->before && e->o->kind == KIND_SERVICE &&
	       line_is_visible(w, e, e->before) != line_is_visible(w, e, e->o);
}

/* Converts a change to what the client sees of it. Returns false if that is nothing. */
static bool line_as_seen(const struct watcher *w, const struct history_entry *e,
			 struct history_entry *ret)
{
	bool is = line_is_visible(w, e, e->o);
	bool was = e->before ? line_is_visible(w, e, e->before) : is;

	*ret = *e;
	if (is && !was)
		ret->action = HISTORY_CREATE;
	if (was && !is) {
		ret->action = HISTORY_REMOVE;
		ret->o = e->before;
	}
	return is || was;
}

static bool line_is_wanted(const struct watcher *w, const struct history_entry *e)
{
	const struct object *o = e->o;
	struct history_entry seen;

	return line_as_seen(w, e, &seen) &&
	       filters_match(&w->filters, "kind", object_kind_name(o->kind)) &&
	       filters_match(&w->filters, "action", actions[seen.action]) &&
	       filters_match_prefix(&w->filters, "id", o->id) &&
	       line_is_of(&w->filters, "service", o) && line_is_of(&w->filters, "node", o);
}

static void line_object_write(const struct watcher *w, const struct history_entry *e,
			      struct buf *ret)
{
	switch (e->o->kind) {
	case KIND_NODE:
		(void)json_write(&node_table, e->o, ret);
		break;
	case KIND_SERVICE:
		api_service_write((const struct service *)e->o, ret);
		break;
	case KIND_TASK:
		api_task_write(w->store, (const struct task *)e->o, e->template, ret);
		break;
	case KIND_NETWORK:
		api_network_write((const struct network *)e->o, ret);
		break;
	default:
		api_secret_write(e->o, ret);
		break;
	}
}

static void held_write(struct watcher *w, bool last, struct buf *ret)
{
	struct history_entry seen, *e = &seen;

	(void)line_as_seen(w, history_at(w->history, w->held), &seen);
	(void)buf_addf(ret,
		       "{\"version\":%" PRIu64
		       ",\"action\":\"%s\",\"kind\":\"%s\",\"id\":\"%s\",\"last\":%s,\"object\":",
		       e->version, actions[e->action], object_kind_name(e->o->kind), e->o->id,
		       last ? "true" : "false");
	line_object_write(w, e, ret);
	(void)buf_adds(ret, "}\n");
	w->has_held = false;
	w->passed = 0;
	if (last)
		w->done = e->version;
}

static void progress_write(struct watcher *w, struct buf *ret)
{
	(void)buf_addf(ret, "{\"version\":%" PRIu64 ",\"action\":\"progress\"}\n", w->done);
	w->passed = 0;
}

/* Completes the current version, when another begins or the history ends. */
static void version_over(struct watcher *w, struct buf *ret)
{
	if (w->has_held)
		held_write(w, true, ret);
	w->done = MAX_OF(w->done, w->looked_version);
	if (w->passed >= PROGRESS_AFTER)
		progress_write(w, ret);
}

bool watcher_lines(struct watcher *w, size_t enough, struct buf *ret)
{
	const struct history_entry *e;

	for (unsigned visited = 0; visited < VISITED_MAX && ret->len < enough; visited++) {
		e = history_at(w->history, w->place);
		if (!e || e->version != w->looked_version)
			version_over(w, ret);
		if (!e)
			return false;
		w->stale = line_moves_service(w, e);
		if (w->stale)
			return false;
		w->looked_version = e->version;
		w->passed++;
		if (line_is_wanted(w, e)) {
			if (w->has_held)
				held_write(w, false, ret);
			w->held = w->place;
			w->has_held = true;
		}
		w->place++;
	}
	return true;
}

static int moves_check(const struct watcher *w, struct err *e)
{
	const struct history_entry *entry;

	for (uint64_t at = w->place; (entry = history_at(w->history, at)); at++)
		if (line_moves_service(w, entry))
			return err_set(
				e, -EOVERFLOW,
				"a service has moved to or from the token's stacks after "
				"version %" PRIu64
				": list again, and watch from the version that the list returns",
				w->done);
	return 0;
}

int watcher_begin(struct watcher *w, const struct store *s, const struct history *h,
		  const struct access_token *token, uint64_t from, struct filters *filters,
		  struct buf *ret, struct err *e)
{
	struct watcher begun = {
		.store = s, .history = h, .token = token, .done = from, .looked_version = from};
	int rc = history_find(h, from, &begun.place, e);

	if (rc == 0 && access_is_scoped(token))
		rc = moves_check(&begun, e);
	if (rc < 0)
		return rc;
	*w = begun;
	w->filters = *filters;
	*filters = (struct filters){0};
	progress_write(w, ret);
	return 0;
}

void watcher_done(struct watcher *w)
{
	filters_done(&w->filters);
}

void watcher_end(const struct watcher *w, const char *why, struct buf *ret)
{
	auto_free char *text =
		xasprintf("%s: resume watching from version %" PRIu64
			  "; if that is refused, list again and watch from the list's version",
			  why, w->done);

	(void)buf_addf(ret, "{\"version\":%" PRIu64 ",\"action\":\"error\",\"error\":", w->done);
	(void)json_quote(ret, text, strlen(text));
	(void)buf_adds(ret, "}\n");
}
