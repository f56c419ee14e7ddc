/*
 * The index of this host's containers, by name, ID, task, volume and link.
 *
 * agent/container maintains it. The network, volume and image modules query it.
 */
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "agent/engine/engine_connect.h"
#include "agent/engine/engine_impl.h"
#include "agent/engine/engine_running.h"

#define ID_PREFIX_LEN 3 /* characters of an ID that are indexed */

static void id_prefix_of(const char *id, char ret[ID_PREFIX_LEN + 1])
{
	(void)snprintf(ret, ID_PREFIX_LEN + 1, "%.*s", ID_PREFIX_LEN, id);
}

void container_index_add(struct engine *engine, struct container_entry *entry)
{
	HASH_ADD_KEYPTR(hh_name, engine->by_name, entry->c->name, strlen(entry->c->name), entry);
}

static void running_set(struct engine *engine, struct container_entry *entry, bool running)
{
	if (running && !entry->prev) {
		DL_APPEND(engine->running, entry);
	} else if (!running && entry->prev) {
		DL_DELETE(engine->running, entry);
		entry->prev = entry->next = NULL;
	}
}

void container_index_update(struct engine *engine, struct container_entry *entry)
{
	running_set(engine, entry, entry->created && container_is_running(entry->c));
}

void container_index_show(struct engine *engine, struct container_entry *entry)
{
	struct container *c = entry->c;
	char prefix[ID_PREFIX_LEN + 1];

	entry->created = true;
	HASH_ADD_KEYPTR(hh_id, engine->by_id, c->id, strlen(c->id), entry);
	id_prefix_of(c->id, prefix);
	multimap_add(&engine->by_id_prefix, prefix, c, &entry->links);
	if (c->task)
		multimap_add(&engine->by_task, c->task, c, &entry->links);
	LIST_EACH (m, &c->mounts)
		if (m->name)
			multimap_add(&engine->by_volume, m->name, c, &entry->links);
	STRS_EACH (link, &c->host.links) {
		const char *name = link + (*link == '/');
		auto_free char *target = xstrndup(name, strcspn(name, ":"));

		multimap_add(&engine->by_link, target, c, &entry->links);
	}
	container_index_update(engine, entry);
}

const struct multimap *engine_containers_by_link(const struct engine *engine)
{
	return &engine->by_link;
}

void container_index_rename(struct engine *engine, struct container_entry *entry, const char *name)
{
	HASH_DELETE(hh_name, engine->by_name, entry);
	str_set(&entry->c->name, name);
	container_index_add(engine, entry);
}

void container_index_remove(struct engine *engine, struct container_entry *entry)
{
	HASH_DELETE(hh_name, engine->by_name, entry);
	if (entry->created)
		HASH_DELETE(hh_id, engine->by_id, entry);
	entry->created = false;
	multimap_remove(&entry->links);
	running_set(engine, entry, false);
}

struct container *container_by_id(const struct engine *engine, const char *id)
{
	struct container_entry *entry;

	HASH_FIND(hh_id, engine->by_id, id, strlen(id), entry);
	return entry ? entry->c : NULL;
}

struct container *container_by_name(const struct engine *engine, const char *name)
{
	struct container_entry *entry;

	HASH_FIND(hh_name, engine->by_name, name, strlen(name), entry);
	return entry ? entry->c : NULL;
}

/* Sets *found to `c` if its ID begins with `ref`. Returns false if another one's does too. */
static bool prefix_match(struct container *c, const char *ref, struct container **found)
{
	if (strncmp(c->id, ref, strlen(ref)) != 0)
		return true;
	if (*found)
		return false;
	*found = c;
	return true;
}

/* Finds a container by ID prefix. Sets *ret to NULL if there is none; false if it is ambiguous. */
static bool find_by_prefix(struct engine *engine, const char *ref, struct container **ret)
{
	char prefix[ID_PREFIX_LEN + 1];
	size_t n = strlen(ref);

	*ret = NULL;
	if (!n || strspn(ref, "0123456789abcdef") != n)
		return true;
	if (n >= ID_PREFIX_LEN) {
		id_prefix_of(ref, prefix);
		MULTIMAP_EACH (link, &engine->by_id_prefix, prefix)
			if (!prefix_match(link->object, ref, ret))
				return false;
		return true;
	}
	/* Among many containers, such a short prefix soon turns out to be ambiguous. */
	CONTAINERS_EACH (entry, engine) {
		if (!prefix_match(entry->c, ref, ret))
			return false;
	}
	return true;
}

int engine_container_find(struct engine *engine, const char *ref, struct container **ret,
			  struct err *err)
{
	const char *name = ref[0] == '/' ? ref + 1 : ref;
	struct container_entry *named;
	struct container *c = container_by_id(engine, ref);

	if (!c) {
		HASH_FIND(hh_name, engine->by_name, name, strlen(name), named);
		if (named && named->created)
			c = named->c;
	}
	if (!c && !find_by_prefix(engine, ref, &c))
		return err_set(err, -EINVAL, "multiple IDs found with provided prefix: %.64s", ref);
	if (!c)
		return err_set(err, -ENOENT, "No such container: %.255s", ref);
	*ret = c;
	return 0;
}

struct container *engine_container_of_task(struct engine *engine, const char *task)
{
	return multimap_first(&engine->by_task, task);
}

static int container_by_age(const void *a, const void *b)
{
	const struct container *x = *(struct container *const *)a;
	const struct container *y = *(struct container *const *)b;

	return x->created_ns < y->created_ns ? 1 : x->created_ns > y->created_ns ? -1 : 0;
}

struct container **engine_containers(struct engine *engine, size_t *ret_n)
{
	size_t n = HASH_CNT(hh_id, engine->by_id);
	struct container **v = xcalloc(n + 1, sizeof *v);
	size_t i = 0;

	CONTAINERS_EACH (entry, engine) {
		v[i++] = entry->c;
	}
	qsort(v, n, sizeof *v, container_by_age);
	*ret_n = n;
	return v;
}

struct container **engine_running_containers(struct engine *engine, size_t *ret_n)
{
	const struct container_entry *entry;
	struct container **v;
	size_t n;

	DL_COUNT(engine->running, entry, n);
	v = xcalloc(n + 1, sizeof *v);
	n = 0;
	for (entry = engine->running; entry; entry = entry->next)
		if (container_is_running(entry->c))
			v[n++] = entry->c;
	qsort(v, n, sizeof *v, container_by_age);
	*ret_n = n;
	return v;
}
