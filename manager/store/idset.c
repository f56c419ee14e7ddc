/*
 * An insertion-ordered set of IDs, with linear hashing (Litwin, 1980).
 *
 * With 2^k <= n < 2^(k+1) buckets, the first n - 2^k have been split, and are addressed by one more
 * bit of the hash. The order is a doubly linked list, in which the head's `prev` is the last entry.
 */
#include "manager/store/idset.h"

#include <assert.h>
#include <string.h>

#define BUCKETS_MIN 4

static uint32_t idset_hash(const char *id)
{
	size_t n = strlen(id);
	unsigned hash;

	HASH_VALUE(id, n, hash);
	return hash;
}

/* Returns the largest power of two that does not exceed the number of buckets. */
static uint32_t buckets_base(const struct idset *s)
{
	return 0x80000000u >> __builtin_clz(s->n_buckets);
}

static struct idset_entry **bucket_of(const struct idset *s, uint32_t hash)
{
	uint32_t base = buckets_base(s), i = hash & (2 * base - 1);

	return &s->buckets[i < s->n_buckets ? i : i - base];
}

static void bucket_add(struct idset *s, struct idset_entry *e)
{
	struct idset_entry **bucket = bucket_of(s, e->hash);

	e->chain = *bucket;
	*bucket = e;
}

/* Adds a bucket by splitting one. */
static void buckets_grow(struct idset *s)
{
	uint32_t base = buckets_base(s);
	struct idset_entry *e, *next;

	if (s->n_buckets == base)
		s->buckets =
			xreallocarray(s->buckets, 2 * (size_t)base, sizeof(struct idset_entry *));
	e = TAKE_PTR(s->buckets[s->n_buckets - base]);
	s->buckets[s->n_buckets++] = NULL;
	for (; e; e = next) {
		next = e->chain;
		bucket_add(s, e);
	}
}

static void order_append(struct idset *s, struct idset_entry *e)
{
	e->next = NULL;
	if (s->head) {
		e->prev = s->head->prev;
		e->prev->next = e;
	} else {
		s->head = e;
	}
	s->head->prev = e;
}

static void order_unlink(struct idset *s, struct idset_entry *e)
{
	(e->next ? e->next : s->head)->prev = e->prev;
	if (e == s->head)
		s->head = e->next;
	else
		e->prev->next = e->next;
}

static struct idset_entry *idset_search(const struct idset *s, const char *id, uint32_t hash)
{
	struct idset_entry *e = s->buckets ? *bucket_of(s, hash) : NULL;

	while (e && (e->hash != hash || strcmp(e->id, id) != 0))
		e = e->chain;
	return e;
}

struct idset_entry *idset_find(const struct idset *s, const char *id)
{
	return s->count ? idset_search(s, id, idset_hash(id)) : NULL;
}

struct idset_entry *idset_put(struct idset *s, const char *id)
{
	uint32_t hash = idset_hash(id);
	struct idset_entry *e = idset_search(s, id, hash);
	size_t size;

	if (e)
		return e;
	size = strlen(id) + 1;
	assert(size <= IDSET_ID_MAX);
	if (!s->buckets) {
		s->buckets = xcalloc(BUCKETS_MIN, sizeof(struct idset_entry *));
		s->n_buckets = BUCKETS_MIN;
	}
	if (++s->count > s->n_buckets)
		buckets_grow(s);
	e = xmalloc(sizeof *e + size);
	*e = (struct idset_entry){.hash = hash};
	memcpy(e->id, id, size);
	bucket_add(s, e);
	order_append(s, e);
	return e;
}

bool idset_add(struct idset *s, const char *id)
{
	uint32_t before = s->count;

	(void)idset_put(s, id);
	return s->count > before;
}

void idset_drop(struct idset *s, struct idset_entry *e)
{
	struct idset_entry **at = bucket_of(s, e->hash);

	while (*at != e)
		at = &(*at)->chain;
	*at = e->chain;
	order_unlink(s, e);
	free(e);
	if (--s->count == 0) {
		free(s->buckets);
		*s = (struct idset){0};
	}
}

bool idset_remove(struct idset *s, const char *id)
{
	struct idset_entry *e = idset_find(s, id);

	if (!e)
		return false;
	idset_drop(s, e);
	return true;
}

void idset_move_last(struct idset *s, struct idset_entry *e)
{
	order_unlink(s, e);
	order_append(s, e);
}

void idset_done(struct idset *s)
{
	IDSET_EACH (entry, s)
		free(entry);
	free(s->buckets);
	*s = (struct idset){0};
}
