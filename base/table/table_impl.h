/*
 * Internals shared by the files of base/table: generic views of lists, maps and fields.
 */
#pragma once

#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/table/table.h"

/* The same layout as every LIST_OF and MAP_OF. */
struct table_list {
	char *v;
	size_t n;
};

static inline void *field_at(const struct field *f, const void *obj)
{
	return (char *)(uintptr_t)obj + f->offset;
}

/*
 * Returns true if the field is zero or NULL, which most fields are. Such a field owns no memory and
 * is not encoded. An embedded struct never counts as zero.
 */
static inline bool field_is_zero(const struct field *f, const void *obj)
{
	const unsigned narrow = 1u << FIELD_TYPE_I32 | 1u << FIELD_TYPE_U32 | 1u << FIELD_TYPE_ENUM;
	const unsigned special = narrow | 1u << FIELD_TYPE_BOOL | 1u << FIELD_TYPE_OBJ;
	const void *at = field_at(f, obj);

	if (!(special >> f->type & 1))
		return *(const uint64_t *)at == 0; /* a number, a pointer, or the start of a list */
	if (narrow >> f->type & 1)
		return *(const uint32_t *)at == 0;
	return f->type == FIELD_TYPE_BOOL && !*(const bool *)at;
}

/* Returns the size of a MAP_OF entry: the key and the value, padded to pointer alignment. */
static inline size_t map_entry_size(const struct table *sub)
{
	size_t align = sizeof(char *);

	return sizeof(char *) + (sub->size + align - 1) / align * align;
}

static inline struct table_rest **table_rest_at(const struct table *t, const void *obj)
{
	size_t offset = t->rest_end - sizeof(struct table_rest *);

	return t->rest_end ? (struct table_rest **)((char *)(uintptr_t)obj + offset) : NULL;
}

/* Copies bytes, into locked memory for a secret field. secret_free() frees either kind. */
static inline void *bytes_copy(const struct field *f, const void *p, size_t n)
{
	return f->flags & FIELD_SECRET ? secret_copy(p, n) : xmemdup(p, n);
}

/* Returns the size of the field's member. */
size_t field_size(const struct field *f);
/* Compares one field of two objects deeply. */
bool field_equal(const struct field *f, const void *a_obj, const void *b_obj);
/* Frees one field's value and zeroes it. */
void field_done(const struct field *f, void *obj);
/* Returns true if the field has its zero value. */
bool field_is_empty(const struct field *f, const void *obj);
/* Sorts appended entries by key. Of duplicate keys, the last one wins, as in Go. */
void map_sort(const struct table *sub, struct table_list *map);
void strmap_sort(struct strmap *m);
