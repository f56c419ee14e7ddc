/*
 * Starting the controllers while the store keeps changing; see catchup.h.
 */
#include "manager/replica/catchup.h"

#include <assert.h>
#include <utlist.h>

#include "base/limits/swarm/catchup.h"
#include "base/mem.h"
#include "manager/store/store_branch.h"

struct catchup_change {
	const struct object *old, *cur; /* each holds a reference, or is NULL */
	uint64_t version;               /* identifies its batch */
	struct catchup_change *prev, *next;
};

struct catchup {
	struct controller *const *controllers;
	size_t n_controllers;
	struct store *store;
	struct store_watch watch;
	/* It shares its objects with the store, so the controllers' pointers outlast it. */
	struct store *fork;
	struct controller_derive derive;
	struct catchup_change *backlog;
	size_t n_backlog;
};

static void backlog_push(void *arg, const struct object *old, const struct object *cur)
{
	struct catchup *c = arg;
	struct catchup_change *change = xcalloc(1, sizeof *change);

	change->old = object_ref(old);
	change->cur = object_ref(cur);
	change->version = store_version(c->store);
	DL_APPEND(c->backlog, change);
	c->n_backlog++;
}

static void backlog_pop(struct catchup *c)
{
	struct catchup_change *change = c->backlog;

	assert(change->next || change->prev == change);
	DL_DELETE(c->backlog, change);
	c->n_backlog--;
	object_unref(change->old);
	object_unref(change->cur);
	free(change);
}

/* Replays the oldest batch. Like the store, it makes all changes before the first event. */
static void backlog_replay(struct catchup *c)
{
	const struct catchup_change *end = c->backlog;

	for (; end && end->version == c->backlog->version; end = end->next)
		store_branch_replace(c->fork, end->old, end->cur);
	for (size_t i = 0; i < c->n_controllers; i++)
		for (const struct catchup_change *at = c->backlog; at && at != end; at = at->next)
			controller_event(c->controllers[i], c->fork, at->old, at->cur);
	while (c->backlog && c->backlog != end)
		backlog_pop(c);
}

struct catchup *catchup_new(struct controller *const *controllers, size_t n, struct store *s)
{
	struct catchup *c = xcalloc(1, sizeof *c);

	c->controllers = controllers;
	c->n_controllers = n;
	c->store = s;
	c->fork = store_fork(s);
	c->watch = (struct store_watch){.changed = backlog_push, .arg = c};
	store_watch_add(s, &c->watch);
	return c;
}

void catchup_free(struct catchup *c)
{
	if (!c)
		return;
	store_watch_remove(c->store, &c->watch);
	while (c->backlog)
		backlog_pop(c);
	store_free(c->fork);
	free(c);
}

bool catchup_advance(struct catchup *c)
{
	if (controller_derive(c->controllers, c->n_controllers, c->fork, &c->derive))
		return true;
	backlog_replay(c);
	return c->backlog != NULL;
}

bool catchup_is_full(const struct catchup *c)
{
	return c->n_backlog >= LIMIT_CATCHUP_CHANGES;
}
