/*
 * Decoding of the binary format into a single allocation. See table_packed.h.
 */
#include "base/table/table_packed.h"
#include "base/table/table_tlv.h"

#define PACKED_MAX 2048 /* bytes of a packed struct with everything that it points to */

/*
 * The struct is decoded into `bytes`, and then copied into an allocation of the right size. Each of
 * its pointers is noted, so that it can be adjusted.
 */
struct packer {
	_Alignas(max_align_t) char bytes[PACKED_MAX];
	size_t used;
	uint16_t pointers[PACKED_MAX / sizeof(void *)]; /* offsets into `bytes` */
	size_t n_pointers;
};

/* Allocates uninitialised memory for `*pointer`, which must be unset. Returns NULL on failure. */
static inline void *packer_alloc(struct packer *k, void *pointer, size_t size, size_t align)
{
	size_t at = (k->used + align - 1) & ~(align - 1);

	if (*(void **)pointer || size > PACKED_MAX - at)
		return NULL;
	k->used = at + size;
	k->pointers[k->n_pointers++] = (uint16_t)((char *)pointer - k->bytes);
	return *(void **)pointer = k->bytes + at;
}

static bool text_pack(struct packer *k, const struct tlv_item *item, char **ret)
{
	if (memchr(item->p, '\0', item->n) || !packer_alloc(k, ret, item->n + 1, 1))
		return false;
	*(char *)mempcpy(*ret, item->p, item->n) = '\0';
	return true;
}

static bool struct_pack(struct packer *k, const struct table *t, const uint8_t *p, size_t n,
			void *ret, int depth);

/*
 * Packs a list whose first item has been read, and advances `*p` past the others. The items are
 * structs if `sub` is set, and otherwise strings.
 */
static bool list_pack(struct packer *k, const struct table *sub, struct tlv_item item,
		      const uint8_t **p, const uint8_t *end, struct table_list *list, int depth)
{
	size_t size = sub ? sub->size : sizeof(char *), n = 1;
	struct tlv_item next;

	for (const uint8_t *at = *p; item_read(&at, end, &next) == 0 &&
				     next.number == item.number && next.wire == TLV_BYTES;)
		n++;
	if (!packer_alloc(k, &list->v, n * size, sizeof(void *)))
		return false;
	memset(list->v, 0, n * size);
	for (; list->n < n; list->n++) {
		void *at = list->v + list->n * size;

		if (list->n > 0)
			(void)item_read(p, end, &item);
		if (sub ? !struct_pack(k, sub, item.p, item.n, at, depth + 1)
			: !text_pack(k, &item, at))
			return false;
	}
	return true;
}

static const struct field strmap_entry_fields[] = {
	FIELD_STR(struct strmap_entry, 1, key, "Key", 0),
	FIELD_STR(struct strmap_entry, 2, value, "Value", 0),
};
static TABLE_DEFINE(strmap_entry, strmap_entry_fields);

/* Returns whether tlv_read() would neither fill in nor reorder any of the entries. */
static bool strmap_is_normal(const struct strmap *m)
{
	for (size_t i = 0; i < m->n; i++)
		if (!m->v[i].key || !m->v[i].value ||
		    (i > 0 && strcmp(m->v[i - 1].key, m->v[i].key) >= 0))
			return false;
	return true;
}

static bool field_pack(struct packer *k, const struct field *f, const struct tlv_item *item,
		       void *at, int depth)
{
	switch (f->type) {
	case FIELD_TYPE_STR:
		return text_pack(k, item, at);
	case FIELD_TYPE_OBJ:
		return struct_pack(k, f->sub, item->p, item->n, at, depth + 1);
	case FIELD_TYPE_PTR:
		at = packer_alloc(k, at, f->sub->size, sizeof(void *));
		return at && struct_pack(k, f->sub, item->p, item->n, memset(at, 0, f->sub->size),
					 depth + 1);
	case FIELD_TYPE_OPT_BOOL:
	case FIELD_TYPE_OPT_I64:
	case FIELD_TYPE_OPT_U64:
		at = packer_alloc(k, at, sizeof(uint64_t), sizeof(uint64_t));
		if (at)
			optional_read(f, item->value, at);
		return at;
	default:
		return f->type < FIELD_TYPE_STR && f->type != FIELD_TYPE_DOUBLE &&
		       number_read(f, item, at) == 0;
	}
}

static bool struct_pack(struct packer *k, const struct table *t, const uint8_t *p, size_t n,
			void *ret, int depth)
{
	const uint8_t *end = p + n;
	bool ok = depth <= TLV_DEPTH;
	size_t hint = 0;

	while (ok && p < end) {
		const struct field *f;
		struct tlv_item item;

		f = item_read(&p, end, &item) == 0 ? field_numbered(t, item.number, &hint) : NULL;
		if (!f || item.wire != field_wire(f) || (f->flags & FIELD_SECRET))
			return false;
		if (f->type == FIELD_TYPE_LIST || f->type == FIELD_TYPE_STRS)
			ok = list_pack(k, f->sub, item, &p, end, field_at(f, ret), depth);
		else if (f->type == FIELD_TYPE_STRMAP)
			ok = list_pack(k, &strmap_entry_table, item, &p, end, field_at(f, ret),
				       depth) &&
			     strmap_is_normal(field_at(f, ret));
		else
			ok = field_pack(k, f, &item, field_at(f, ret), depth);
	}
	return ok;
}

void *tlv_read_packed(const struct table *t, const void *p, size_t n)
{
	struct packer k;
	char *ret;

	if (t->size > PACKED_MAX)
		return NULL;
	k.used = t->size;
	k.n_pointers = 0;
	if (!struct_pack(&k, t, p, n, memset(k.bytes, 0, t->size), 0))
		return NULL;
	ret = xmemdup(k.bytes, k.used);
	for (size_t i = 0; i < k.n_pointers; i++) {
		char **pointer = (char **)(ret + k.pointers[i]);

		*pointer = ret + (*pointer - k.bytes);
	}
	return ret;
}
