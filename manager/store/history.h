/*
 * A bounded in-memory ring of the store's most recent changes.
 *
 * The manager owns the history, and api/events/watch.c reads it. Versions are store versions, which
 * are the same on every manager, so a client can resume its watch on another one. The history omits
 * the payloads of secrets and configs, and the cluster object, which holds keys.
 */
#pragma once

#include "manager/store/store.h"

struct history;

enum history_action { HISTORY_CREATE, HISTORY_UPDATE, HISTORY_REMOVE };

struct history_entry {
	uint64_t version; /* store version after the batch was applied */
	enum history_action action;
	const struct object *o;          /* the new state, or the last state if removed */
	const struct template *template; /* for a task; NULL if the template is gone */
	/* These decide who may see the change. */
	const struct service *service; /* for a task, as it was then; NULL if it was gone */
	const struct object *before;   /* the earlier state, if the name or labels have changed */
	size_t bytes;
};

/* A subscriber. Callbacks run on the event loop and may call history_unfollow(). */
struct history_follower {
	void (*news)(void *arg);
	/*
	 * Called when changes were lost: a snapshot replaced the store, or the manager is stopping.
	 */
	void (*lost)(void *arg, const char *why);
	void *arg;
	struct history_follower *prev, *next; /* private to the history */
};

struct history *history_new(struct store *s);
/* Calls `lost` on every follower and frees the history. */
void history_free(struct history *h);
void history_follow(struct history *h, struct history_follower *f);
void history_unfollow(struct history *h, struct history_follower *f);

/* Returns the store version up to which changes have been recorded. */
uint64_t history_version(const struct history *h);
/* Returns the lowest version after which all changes are still in the ring. */
uint64_t history_oldest(const struct history *h);

/*
 * Finds the position of the first change after `version`. A position is a sequence number, which is
 * stable as older entries are evicted. Returns -EOVERFLOW if any change after `version` has been
 * evicted.
 */
int history_find(const struct history *h, uint64_t version, uint64_t *ret_place, struct err *e);
/* Returns the entry at a position, or NULL if it does not exist yet or has been evicted. */
const struct history_entry *history_at(const struct history *h, uint64_t place);
/* Returns the position that the next change will get. */
uint64_t history_end(const struct history *h);
/* Returns true if the entry at this position has been evicted or soon will be. */
bool history_is_behind(const struct history *h, uint64_t place);

/* Returns true if the object is hidden from users and only kept until its tasks are gone. */
bool object_is_going(const struct object *o);
