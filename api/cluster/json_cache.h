/*
 * A cache of the JSON of stored objects, for clients that poll lists.
 *
 * Stored objects are immutable, so an entry refers to the object itself and is never invalidated.
 * If the JSON also shows other objects, the entry has a "stamp" of those, and is used only while
 * the stamp is the same. The JSON must depend on nothing else: not on the caller, the API version
 * or the time. Entries that no list uses expire, so an idle manager keeps none.
 */
#pragma once

#include "manager/manager.h"

/*
 * Identifies the state of some objects. Creating or changing one raises `version`, and deleting one
 * lowers `count`.
 */
struct json_stamp {
	uint64_t version; /* the highest of their versions */
	uint64_t count;
};

/* Zero it before use. It must outlive the managers that it is opened for. */
struct json_cache {
	struct manager *manager; /* NULL while it is closed, and then it keeps nothing */
	bool polled;             /* a second list has begun since it was opened */
	struct json_entry *entries;
	struct json_entry *next; /* follows the last hit; a repeated list usually needs it next */
	size_t bytes[KIND_MAX];
	struct history_follower follower;
	struct world_timer expiry;
};

/* Adds a stored object to the stamp. `object` is NULL if it does not exist. */
void json_stamp_add(struct json_stamp *s, const void *object);

/* Opens the cache, and returns it. It closes when its last entry expires or the manager stops. */
struct json_cache *json_cache_open(struct json_cache *c, struct manager *m);
/* Appends the object's JSON and returns true, if the cache has it with this stamp. */
bool json_cache_get(struct json_cache *c, const struct object *o, struct json_stamp stamp,
		    struct buf *ret);
/* After a miss, keeps `json` from offset `start` on, if that fits within LIMIT_LIST_CACHE. */
void json_cache_put(struct json_cache *c, const struct object *o, struct json_stamp stamp,
		    const struct buf *json, size_t start);
