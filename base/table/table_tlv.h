/*
 * The binary encoding of structs, used in the Raft log, snapshots and streams. See table.h.
 *
 * The wire types are those of Protocol Buffers: 0 varint, 1 fixed 64-bit, 2 length-delimited.
 * Signed numbers use zigzag encoding. A list repeats its field, and a map entry is {1: key, 2:
 * value}. Absent values take no bytes, but an optional number that is present is written even if it
 * is 0. Unknown fields are preserved and written after the known ones.
 */
#pragma once

#include <errno.h>

#include "base/mem.h"
#include "base/table/table_impl.h"

#define TLV_DEPTH 24 /* nesting depth of structs */

enum tlv_wire { TLV_VARINT = 0, TLV_FIXED64 = 1, TLV_BYTES = 2 };

static inline uint64_t zigzag(int64_t v)
{
	return (uint64_t)v << 1 ^ (uint64_t)(v >> 63);
}

static inline int64_t unzigzag(uint64_t v)
{
	return (int64_t)(v >> 1) ^ -(int64_t)(v & 1);
}

static inline int varint_read(const uint8_t **p, const uint8_t *end, uint64_t *ret)
{
	const uint8_t *at = *p;
	uint64_t v = 0;

	if (at < end && *at < 0x80) { /* most tags and lengths */
		*ret = *(*p)++;
		return 0;
	}
	for (unsigned shift = 0; shift < 64 && at < end; shift += 7) {
		uint8_t c = *at++;

		v |= (uint64_t)(c & 0x7f) << shift;
		if (c & 0x80)
			continue;
		if (shift == 63 && c > 1)
			break;
		*p = at;
		*ret = v;
		return 0;
	}
	return -EBADMSG;
}

/* One encoded field. */
struct tlv_item {
	unsigned number;
	enum tlv_wire wire;
	uint64_t value;   /* VARINT, FIXED64 */
	const uint8_t *p; /* BYTES */
	size_t n;
};

static inline int item_read(const uint8_t **p, const uint8_t *end, struct tlv_item *ret)
{
	uint64_t tag, n;

	*ret = (struct tlv_item){0};
	if (varint_read(p, end, &tag) < 0 || tag >> 3 == 0 || tag >> 3 > UINT16_MAX)
		return -EBADMSG;
	ret->number = (unsigned)(tag >> 3);
	ret->wire = (enum tlv_wire)(tag & 7);
	if (ret->wire == TLV_VARINT)
		return varint_read(p, end, &ret->value);
	if (ret->wire == TLV_FIXED64) {
		if (end - *p < 8)
			return -EBADMSG;
		memcpy(&ret->value, *p, 8);
		*p += 8;
		return 0;
	}
	if (ret->wire != TLV_BYTES || varint_read(p, end, &n) < 0 || n > (uint64_t)(end - *p))
		return -EBADMSG;
	ret->p = *p;
	ret->n = (size_t)n;
	*p += n;
	return 0;
}

static inline void optional_read(const struct field *f, uint64_t v, void *ret)
{
	if (f->type == FIELD_TYPE_OPT_BOOL)
		*(bool *)ret = v != 0;
	else if (f->type == FIELD_TYPE_OPT_I64)
		*(int64_t *)ret = unzigzag(v);
	else
		*(uint64_t *)ret = v;
}

static inline int number_read(const struct field *f, const struct tlv_item *item, void *at)
{
	uint64_t v = item->value;

	switch (f->type) {
	case FIELD_TYPE_BOOL:
		*(bool *)at = v != 0;
		return v > 1 ? -EBADMSG : 0;
	case FIELD_TYPE_I32:
		*(int32_t *)at = (int32_t)unzigzag(v);
		return unzigzag(v) != *(int32_t *)at ? -EBADMSG : 0;
	case FIELD_TYPE_U32:
	case FIELD_TYPE_ENUM:
		*(uint32_t *)at = (uint32_t)v;
		return v > UINT32_MAX ? -EBADMSG : 0;
	case FIELD_TYPE_I64:
	case FIELD_TYPE_TIME:
		*(int64_t *)at = unzigzag(v);
		return 0;
	case FIELD_TYPE_U64:
		*(uint64_t *)at = v;
		return 0;
	default:
		free(*(void **)at);
		*(void **)at = xcalloc(1, 8);
		optional_read(f, v, *(void **)at);
		return 0;
	}
}

static inline enum tlv_wire field_wire(const struct field *f)
{
	if (f->type == FIELD_TYPE_DOUBLE)
		return TLV_FIXED64;
	if (f->type < FIELD_TYPE_STR ||
	    (f->type >= FIELD_TYPE_OPT_BOOL && f->type <= FIELD_TYPE_OPT_U64))
		return TLV_VARINT;
	return TLV_BYTES;
}

/* Finds the row with this number. The search starts at `*hint`, since fields come in order. */
static inline const struct field *field_numbered(const struct table *t, unsigned number,
						 size_t *hint)
{
	for (size_t left = t->n_fields, at = *hint; left > 0; left--) {
		if (t->fields[at].number == number) {
			*hint = at;
			return &t->fields[at];
		}
		if (++at == t->n_fields)
			at = 0;
	}
	return NULL;
}
