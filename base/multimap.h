/*
 * A secondary index from strings to objects.
 *
 * A key may have many objects, and an object may be in several maps under many keys. Each such pair
 * is a link. An object keeps the list of its own links, so adding, finding and removing one takes
 * constant time. A zeroed map is empty, and an empty map holds no memory.
 */
#pragma once

struct multimap {
	struct multimap_key *keys;
};

struct multimap_link {
	void *object;
	struct multimap_link *next; /* under the same key, oldest first */

	/* Private to multimap.c. */
	struct multimap_link *prev, *sibling;
	struct multimap_key *key;
};

/* The links of one object, in any number of maps. */
struct multimap_links {
	struct multimap_link *first;
};

/*
 * Adds `object` under a copy of `key`, unless it already is the newest object there. The map must
 * not move while it has links.
 */
void multimap_add(struct multimap *m, const char *key, void *object, struct multimap_links *links);
/* Removes all of an object's links from their maps. */
void multimap_remove(struct multimap_links *links);
/* Returns the oldest link under `key`, or NULL. */
const struct multimap_link *multimap_find(const struct multimap *m, const char *key);
/* Returns the oldest object under `key`, or NULL. */
void *multimap_first(const struct multimap *m, const char *key);
/* Iterates over the keys, oldest first. Start with NULL; it returns NULL after the last. */
const char *multimap_key_next(const struct multimap *m, const char *key);

/* Iterates over the links under a key. The body must not change the map. */
#define MULTIMAP_EACH(link, m, key) \
	for (const struct multimap_link *link = multimap_find(m, key); link; link = link->next)
