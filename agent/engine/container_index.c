/*
 * The index of this host's containers, by name and by ID.
 *
 * agent/container maintains it. The network, volume and image modules query it.
 */
#include <string.h>

#include "agent/engine/engine_impl.h"

void container_index_add(struct engine *e, struct container_entry *entry)
{
	HASH_ADD_KEYPTR(hh_name, e->by_name, entry->c->name, strlen(entry->c->name), entry);
}

void container_index_show(struct engine *e, struct container_entry *entry)
{
	entry->created = true;
	HASH_ADD_KEYPTR(hh_id, e->by_id, entry->c->id, strlen(entry->c->id), entry);
}

void container_index_rename(struct engine *e, struct container_entry *entry, const char *name)
{
	HASH_DELETE(hh_name, e->by_name, entry);
	str_set(&entry->c->name, name);
	container_index_add(e, entry);
}

void container_index_remove(struct engine *e, struct container_entry *entry)
{
	HASH_DELETE(hh_name, e->by_name, entry);
	if (entry->created)
		HASH_DELETE(hh_id, e->by_id, entry);
}

struct container *container_by_id(const struct engine *e, const char *id)
{
	struct container_entry *entry;

	HASH_FIND(hh_id, e->by_id, id, strlen(id), entry);
	return entry ? entry->c : NULL;
}

struct container *container_by_name(const struct engine *e, const char *name)
{
	struct container_entry *entry;

	HASH_FIND(hh_name, e->by_name, name, strlen(name), entry);
	return entry ? entry->c : NULL;
}

/* Finds a container by ID prefix. Sets *ret to NULL if there is none; -EINVAL if ambiguous. */
static int find_by_prefix(struct engine *e, const char *ref, struct container **ret,
			  struct err *err)
{
	size_t n = strlen(ref);

	*ret = NULL;
	if (!n)
		return 0;
	CONTAINERS_EACH (entry, e) {
		if (strncmp(entry->c->id, ref, n) != 0)
			continue;
		if (*ret)
			return err_set(err, -EINVAL,
				       "multiple IDs found with provided prefix: %.64s", ref);
		*ret = entry->c;
	}
	return 0;
}

int engine_container_find(struct engine *e, const char *ref, struct container **ret,
			  struct err *err)
{
	const char *name = ref[0] == '/' ? ref + 1 : ref;
	struct container_entry *named;
	struct container *c = container_by_id(e, ref);

	if (!c) {
		HASH_FIND(hh_name, e->by_name, name, strlen(name), named);
		if (named && named->created)
			c = named->c;
	}
	if (!c) {
		int rc = find_by_prefix(e, ref, &c, err);

		if (rc < 0)
			return rc;
	}
	if (!c)
		return err_set(err, -ENOENT, "No such container: %.255s", ref);
	*ret = c;
	return 0;
}

struct container *engine_container_of_task(struct engine *e, const char *task)
{
	CONTAINERS_EACH (entry, e) {
		if (entry->c->task && strcmp(entry->c->task, task) == 0)
			return entry->c;
	}
	return NULL;
}

static int container_by_age(const void *a, const void *b)
{
	const struct container *x = *(struct container *const *)a;
	const struct container *y = *(struct container *const *)b;

	return x->created_ns < y->created_ns ? 1 : x->created_ns > y->created_ns ? -1 : 0;
}

struct container **engine_containers(struct engine *e, size_t *ret_n)
{
	size_t n = HASH_CNT(hh_id, e->by_id);
	struct container **v = xcalloc(n + 1, sizeof *v);
	size_t i = 0;

	CONTAINERS_EACH (entry, e) {
		v[i++] = entry->c;
	}
	qsort(v, n, sizeof *v, container_by_age);
	*ret_n = n;
	return v;
}
