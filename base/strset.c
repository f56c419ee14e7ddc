/*
 * A temporary set of strings. See strset.h.
 */
#include "base/strset.h"

#include "base/hash.h"

struct strset_item {
	UT_hash_handle hh;
};

bool strset_has(const struct strset *s, const char *key, size_t len)
{
	const struct strset_item *item;

	HASH_FIND(hh, s->items, key, len, item);
	return item != NULL;
}

bool strset_add(struct strset *s, const char *key, size_t len)
{
	struct strset_item *item;

	if (strset_has(s, key, len))
		return false;
	item = xcalloc(1, sizeof *item);
	HASH_ADD_KEYPTR(hh, s->items, key, len, item);
	return true;
}

void strset_done(struct strset *s)
{
	struct strset_item *item = s->items, *next;

	HASH_CLEAR(hh, s->items);
	for (; item; item = next) {
		next = item->hh.next;
		free(item);
	}
}
