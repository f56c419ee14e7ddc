/*
 * Copying a struct, or its differences from another, into a single allocation. See table_packed.h.
 *
 * The same walk runs twice: over the original to add up its size, and over the copy to make each of
 * its pointers point into the allocation.
 */
#include "base/mem.h"
#include "base/table/table_impl.h"
#include "base/table/table_packed.h"

struct block {
	char *bytes; /* NULL during the first walk, which modifies nothing */
	size_t used;
	bool refused;
};

/* Copies the `n` bytes at `*pointer` into the block, followed by `zeros` zero bytes. */
static void pointer_pack(struct block *b, void *pointer, size_t n, size_t zeros)
{
	const size_t align = sizeof(uint64_t);
	void **p = pointer;

	if (b->bytes) {
		*p = memcpy(b->bytes + b->used, *p, n);
		memset(b->bytes + b->used + n, 0, zeros);
	}
	b->used += (n + zeros + align - 1) / align * align;
}

static void string_pack(struct block *b, char **s)
{
	if (*s)
		pointer_pack(b, s, strlen(*s) + 1, 0);
}

static void strings_pack(struct block *b, struct strs *list)
{
	pointer_pack(b, &list->v, list->n * sizeof *list->v, sizeof *list->v);
	for (size_t i = 0; i < list->n; i++)
		string_pack(b, &list->v[i]);
}

static void strmap_pack(struct block *b, struct strmap *m)
{
	pointer_pack(b, &m->v, m->n * sizeof *m->v, 0);
	for (size_t i = 0; i < m->n; i++) {
		string_pack(b, &m->v[i].key);
		string_pack(b, &m->v[i].value);
	}
}

static void members_pack(struct block *b, const struct table *t, void *obj);

static void items_pack(struct block *b, const struct table *t, struct table_list *list)
{
	pointer_pack(b, &list->v, list->n * t->size, 0);
	for (size_t i = 0; i < list->n; i++)
		members_pack(b, t, list->v + i * t->size);
}

static void entries_pack(struct block *b, const struct table *t, struct table_list *map)
{
	size_t size = map_entry_size(t);

	pointer_pack(b, &map->v, map->n * size, 0);
	for (size_t i = 0; i < map->n; i++) {
		char **key = (char **)(map->v + i * size);

		string_pack(b, key);
		members_pack(b, t, key + 1);
	}
}

static void member_pack(struct block *b, const struct field *f, void *at)
{
	switch (f->type) {
	case FIELD_TYPE_STR:
	case FIELD_TYPE_RAW:
		string_pack(b, at);
		break;
	case FIELD_TYPE_BYTES:
		pointer_pack(b, at, ((struct bytes *)at)->n, 0);
		break;
	case FIELD_TYPE_OPT_BOOL:
		pointer_pack(b, at, sizeof(bool), 0);
		break;
	case FIELD_TYPE_OPT_I64:
	case FIELD_TYPE_OPT_U64:
		pointer_pack(b, at, sizeof(uint64_t), 0);
		break;
	case FIELD_TYPE_STRS:
	case FIELD_TYPE_SET:
		strings_pack(b, at);
		break;
	case FIELD_TYPE_STRMAP:
		strmap_pack(b, at);
		break;
	case FIELD_TYPE_OBJ:
		members_pack(b, f->sub, at);
		break;
	case FIELD_TYPE_PTR:
		pointer_pack(b, at, f->sub->size, 0);
		members_pack(b, f->sub, *(void **)at);
		break;
	case FIELD_TYPE_LIST:
		items_pack(b, f->sub, at);
		break;
	case FIELD_TYPE_MAP:
		entries_pack(b, f->sub, at);
		break;
	default:
		b->refused = true;
	}
}

static void members_pack(struct block *b, const struct table *t, void *obj)
{
	struct table_rest **rest = table_rest_at(t, obj);

	for (const struct field *f = t->fields, *end = f + t->n_fields; f < end; f++) {
		if (field_is_zero(f, obj))
			continue;
		if (f->flags & FIELD_SECRET)
			b->refused = true;
		else if (f->type >= FIELD_TYPE_STR)
			member_pack(b, f, field_at(f, obj));
	}
	if (rest && *rest)
		pointer_pack(b, rest, sizeof **rest + (*rest)->n, 0);
}

void *table_dup_packed(const struct table *t, const void *src)
{
	void *obj = (void *)(uintptr_t)src;
	struct block b = {0};

	pointer_pack(&b, &obj, t->size, 0);
	members_pack(&b, t, obj);
	if (b.refused)
		return NULL;
	b = (struct block){.bytes = xmalloc(b.used)};
	pointer_pack(&b, &obj, t->size, 0);
	members_pack(&b, t, obj);
	return obj;
}

/* ---- Deltas ---- */

struct delta_change {
	const struct field *field;
	uint32_t offset, size;   /* of the member, in the outermost struct */
	struct table_list value; /* the largest kind of member */
};

struct table_delta {
	struct delta_change *v;
	size_t n;
};

/* Appends changes that borrow from `obj`. Returns false if a delta cannot express them. */
static bool delta_collect(const struct table *t, const void *base, const void *obj, uint32_t offset,
			  struct table_delta *ret)
{
	if (t->rest_end && (*table_rest_at(t, base) || *table_rest_at(t, obj)))
		return false;
	for (const struct field *f = t->fields, *end = f + t->n_fields; f < end; f++) {
		struct delta_change *change;

		if (f->type == FIELD_TYPE_OBJ) {
			if (!delta_collect(f->sub, field_at(f, base), field_at(f, obj),
					   offset + f->offset, ret))
				return false;
			continue;
		}
		if ((field_is_zero(f, base) && field_is_zero(f, obj)) || field_equal(f, base, obj))
			continue;
		if (f->flags & FIELD_SECRET)
			return false;
		change = LIST_ADD(ret);
		change->field = f;
		change->offset = offset + f->offset;
		change->size = (uint32_t)field_size(f);
		memcpy(&change->value, field_at(f, obj), change->size);
	}
	return true;
}

static struct table_delta *delta_pack(struct block *b, struct table_delta *delta)
{
	pointer_pack(b, &delta, sizeof *delta, 0);
	if (delta->n)
		pointer_pack(b, &delta->v, delta->n * sizeof *delta->v, 0);
	LIST_EACH (change, delta)
		if (change->field->type >= FIELD_TYPE_STR && change->value.v)
			member_pack(b, change->field, &change->value);
	return delta;
}

struct table_delta *table_delta_new(const struct table *t, const void *base, const void *obj)
{
	struct table_delta changes = {0};
	struct block b = {.refused = !delta_collect(t, base, obj, 0, &changes)};

	(void)delta_pack(&b, &changes);
	if (!b.refused) {
		b = (struct block){.bytes = xmalloc(b.used)};
		(void)delta_pack(&b, &changes);
	}
	free(changes.v);
	return (struct table_delta *)b.bytes;
}

void table_delta_apply(const struct table_delta *delta, void *obj)
{
	LIST_EACH (change, delta)
		memcpy((char *)obj + change->offset, &change->value, change->size);
}
