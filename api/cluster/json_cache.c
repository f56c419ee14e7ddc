/*
 * A cache of the JSON of stored objects. See json_cache.h.
 */
#include "api/cluster/json_cache.h"

#include <string.h>
#include <uthash.h>

#include "base/heap.h"
#include "base/limits/daemon.h"
#include "base/mem.h"

struct json_entry {
	const struct object *o; /* a reference, so that no other object gets its address */
	UT_hash_handle hh;
	struct json_stamp stamp;
	bool used; /* since the timer last fired */
	size_t len;
	char json[];
};

void json_stamp_add(struct json_stamp *s, const void *object)
{
	const struct object *o = object;

	if (!o)
		return;
	s->version = MAX_OF(s->version, o->version.index);
	s->count++;
}

static void entry_drop(struct json_cache *c, struct json_entry *e)
{
	if (c->next == e)
		c->next = e->hh.next;
	HASH_DEL(c->entries, e);
	c->bytes[e->o->kind] -= sizeof *e + e->len;
	heap_count_expired(sizeof *e + e->len);
	object_unref(e->o);
	free(e);
}

static void cache_close(void *arg, const char *why)
{
	struct json_cache *c = arg;
	struct manager *m = TAKE_PTR(c->manager);

	while (c->entries)
		entry_drop(c, c->entries);
	history_unfollow(manager_history(m), &c->follower);
	world_timer_stop(manager_world(m), &c->expiry);
}

static void cache_expire(struct world_timer *t)
{
	struct json_cache *c = container_of(t, struct json_cache, expiry);
	struct json_entry *e, *next;

	HASH_ITER (hh, c->entries, e, next) {
		if (e->used)
			e->used = false;
		else
			entry_drop(c, e);
	}
	if (c->entries)
		world_timer_start(manager_world(c->manager), t, LIMIT_LIST_CACHE_MS);
	else
		cache_close(c, NULL);
}

struct json_cache *json_cache_open(struct json_cache *c, struct manager *m)
{
	c->polled = c->manager != NULL;
	if (c->polled)
		return c;
	*c = (struct json_cache){.manager = m,
				 .follower = {.lost = cache_close, .arg = c},
				 .expiry.fire = cache_expire};
	history_follow(manager_history(m), &c->follower);
	world_timer_start(manager_world(m), &c->expiry, LIMIT_LIST_CACHE_MS);
	return c;
}

bool json_cache_get(struct json_cache *c, const struct object *o, struct json_stamp stamp,
		    struct buf *ret)
{
	struct json_entry *e = c->next;

	if (!e || e->o != o)
		HASH_FIND_PTR(c->entries, &o, e);
	if (!e)
		return false;
	c->next = e->hh.next;
	if (e->stamp.version != stamp.version || e->stamp.count != stamp.count) {
		entry_drop(c, e);
		return false;
	}
	e->used = true;
	(void)buf_add(ret, e->json, e->len);
	return true;
}

/* A full cache evicts nothing: a list that is too long for it would evict its own entries. */
void json_cache_put(struct json_cache *c, const struct object *o, struct json_stamp stamp,
		    const struct buf *json, size_t start)
{
	size_t len = json->len - start, size = sizeof(struct json_entry) + len;
	struct json_entry *e;

	if (!c->manager || json->failed || c->bytes[o->kind] + size > LIMIT_LIST_CACHE)
		return;
	if (!c->polled && o->kind != KIND_TEMPLATE) /* a single list repeats only templates */
		return;
	e = xmalloc(size);
	*e = (struct json_entry){.o = object_ref(o), .stamp = stamp, .used = true, .len = len};
	memcpy(e->json, json->p + start, len);
	c->bytes[o->kind] += size;
	HASH_ADD_PTR(c->entries, o, e);
}
