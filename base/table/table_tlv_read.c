/*
 * Decoding of the binary format into structs. See table.h and table_tlv.h.
 */
#include "base/table/table_tlv.h"

#define TLV_REST (64u << 10) /* bytes of unknown fields kept in one struct */

int tlv_varint_read(const uint8_t **p, const uint8_t *end, uint64_t *ret)
{
	return varint_read(p, end, ret);
}

static int struct_read(const struct table *t, const uint8_t *p, size_t n, void *ret, int depth);

static int text_read(const struct tlv_item *item, char **ret)
{
	if (memchr(item->p, '\0', item->n))
		return -EBADMSG;
	free(*ret);
	*ret = xmalloc(item->n + 1);
	*(char *)mempcpy(*ret, item->p, item->n) = '\0';
	return 0;
}

/* Reads a map entry. The value is a struct if `sub` is set, and otherwise a string. */
static int entry_read(const struct tlv_item *entry, char **key, const struct table *sub,
		      void *value, int depth)
{
	const uint8_t *p = entry->p, *end = p + entry->n;
	struct tlv_item item;
	int rc = 0;

	while (rc == 0 && p < end) {
		rc = item_read(&p, end, &item);
		if (rc < 0 || item.wire != TLV_BYTES)
			return -EBADMSG;
		if (item.number == 1)
			rc = text_read(&item, key);
		else if (item.number == 2 && sub)
			rc = struct_read(sub, item.p, item.n, value, depth + 1);
		else if (item.number == 2)
			rc = text_read(&item, value);
	}
	return rc < 0 || !*key ? -EBADMSG : 0;
}

static int list_read(const struct field *f, const struct tlv_item *item, void *at, int depth)
{
	struct table_list *list = at;
	struct strmap *strings = at;
	struct strmap_entry *pair;
	size_t size;
	char *entry;

	switch (f->type) {
	case FIELD_TYPE_LIST:
		entry = list_add_((void **)&list->v, &list->n, f->sub->size);
		return struct_read(f->sub, item->p, item->n, entry, depth + 1);
	case FIELD_TYPE_MAP:
		size = map_entry_size(f->sub);
		entry = list_add_((void **)&list->v, &list->n, size);
		if (entry_read(item, (char **)entry, f->sub, entry + sizeof(char *), depth) == 0)
			return 0;
		if (!*(char **)entry)
			*(char **)entry = xstrdup("");
		return -EBADMSG;
	default:
		pair = list_add_((void **)&strings->v, &strings->n, sizeof *strings->v);
		if (entry_read(item, &pair->key, NULL, &pair->value, depth) < 0)
			return -EBADMSG;
		if (!pair->value) /* some encoders omit an empty value */
			pair->value = xstrdup("");
		return 0;
	}
}

static int field_read(const struct field *f, const struct tlv_item *item, void *obj, int depth)
{
	void *at = field_at(f, obj);
	struct strs *strings = at;
	struct bytes *bytes = at;

	if (item->wire != field_wire(f))
		return -EBADMSG;
	switch (f->type) {
	case FIELD_TYPE_STR:
	case FIELD_TYPE_RAW:
		return text_read(item, at);
	case FIELD_TYPE_BYTES:
		secret_free(bytes->p, bytes->n);
		*bytes = (struct bytes){bytes_copy(f, item->p, item->n), item->n};
		return 0;
	case FIELD_TYPE_DOUBLE:
		memcpy(at, &item->value, 8);
		return 0;
	case FIELD_TYPE_STRS:
	case FIELD_TYPE_SET:
		return text_read(item, LIST_ADD(strings));
	case FIELD_TYPE_OBJ:
		return struct_read(f->sub, item->p, item->n, at, depth + 1);
	case FIELD_TYPE_PTR:
		if (!*(void **)at)
			*(void **)at = xcalloc(1, f->sub->size);
		return struct_read(f->sub, item->p, item->n, *(void **)at, depth + 1);
	case FIELD_TYPE_STRMAP:
	case FIELD_TYPE_LIST:
	case FIELD_TYPE_MAP:
		return list_read(f, item, at, depth);
	default:
		return number_read(f, item, at);
	}
}

static int unknown_keep(const struct table *t, void *obj, const uint8_t *p, size_t n)
{
	struct table_rest **rest = table_rest_at(t, obj);
	size_t old;

	if (!rest)
		return 0;
	old = *rest ? (*rest)->n : 0;
	if (n > TLV_REST || old > TLV_REST - n)
		return -EBADMSG;
	*rest = xrealloc(*rest, sizeof **rest + old + n);
	memcpy((*rest)->p + old, p, n);
	(*rest)->n = old + n;
	return 0;
}

/* Maps are written sorted, but the input may come from another writer. */
static void maps_sort(const struct table *t, void *obj)
{
	for (size_t i = 0; i < t->n_fields; i++) {
		const struct field *f = &t->fields[i];

		if (f->type == FIELD_TYPE_MAP && f->number)
			map_sort(f->sub, field_at(f, obj));
		else if (f->type == FIELD_TYPE_STRMAP && f->number)
			strmap_sort(field_at(f, obj));
	}
}

static int struct_read(const struct table *t, const uint8_t *p, size_t n, void *ret, int depth)
{
	const uint8_t *end = p + n;
	bool has_maps = false;
	size_t hint = 0;
	int rc = 0;

	if (depth > TLV_DEPTH)
		return -EBADMSG;
	while (rc == 0 && p < end) {
		const struct field *f;
		const uint8_t *start = p;
		struct tlv_item item;

		rc = item_read(&p, end, &item);
		if (rc < 0)
			break;
		f = field_numbered(t, item.number, &hint);
		has_maps |= f && (f->type == FIELD_TYPE_MAP || f->type == FIELD_TYPE_STRMAP);
		rc = f ? field_read(f, &item, ret, depth)
		       : unknown_keep(t, ret, start, (size_t)(p - start));
	}
	if (rc == 0 && has_maps)
		maps_sort(t, ret);
	return rc;
}

int tlv_read(const struct table *t, const void *p, size_t n, void *ret, struct err *e)
{
	int rc = struct_read(t, p, n, ret, 0);

	if (rc < 0) {
		table_done(t, ret);
		return err_set(e, rc, "a stored %s is damaged (%zu bytes)", t->name, n);
	}
	return 0;
}
