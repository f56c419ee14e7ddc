/*
 * A secondary index from strings to objects. See multimap.h.
 */
#include "base/multimap.h"

#include <string.h>
#include <utlist.h>

#include "base/hash.h"

struct multimap_key {
	struct multimap *map;
	struct multimap_link *links; /* never empty */
	UT_hash_handle hh;
	char text[];
};

static struct multimap_key *multimap_key_find(const struct multimap *m, const char *text)
{
	struct multimap_key *key;

	HASH_FIND(hh, m->keys, text, strlen(text), key);
	return key;
}

static struct multimap_key *multimap_key_add(struct multimap *m, const char *text)
{
	size_t len = strlen(text);
	struct multimap_key *key = xcalloc(1, sizeof *key + len + 1);

	key->map = m;
	memcpy(key->text, text, len + 1);
	HASH_ADD_KEYPTR(hh, m->keys, key->text, len, key);
	return key;
}

void multimap_add(struct multimap *m, const char *key, void *object, struct multimap_links *links)
{
	struct multimap_key *found = multimap_key_find(m, key);
	struct multimap_link *link;

	if (found && found->links->prev->object == object)
		return;
	link = xcalloc(1, sizeof *link);
	link->object = object;
	link->key = found ? found : multimap_key_add(m, key);
	link->sibling = links->first;
	links->first = link;
	DL_APPEND(link->key->links, link);
}

void multimap_remove(struct multimap_links *links)
{
	while (links->first) {
		auto_free struct multimap_link *link = links->first;
		struct multimap_key *key = link->key;

		links->first = link->sibling;
		DL_DELETE(key->links, link);
		if (key->links)
			continue;
		HASH_DEL(key->map->keys, key);
		free(key);
	}
}

const struct multimap_link *multimap_find(const struct multimap *m, const char *key)
{
	const struct multimap_key *found = multimap_key_find(m, key);

	return found ? found->links : NULL;
}

void *multimap_first(const struct multimap *m, const char *key)
{
	const struct multimap_link *link = multimap_find(m, key);

	return link ? link->object : NULL;
}

const char *multimap_key_next(const struct multimap *m, const char *key)
{
	const struct multimap_key *next = key ? multimap_key_find(m, key)->hh.next : m->keys;

	return next ? next->text : NULL;
}
