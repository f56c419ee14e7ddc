/*
 * Encoding of structs in the binary format. See table.h and table_tlv.h.
 */
#include "base/table/table_tlv.h"

#define VARINT_MAX 10 /* bytes */

static inline char *varint_put(char *at, uint64_t v)
{
	for (; v >= 0x80; v >>= 7)
		*at++ = (char)(v | 0x80);
	*at++ = (char)v;
	return at;
}

/* Returns true if `n` bytes can be appended without buf_add(). The caller then writes the NUL. */
static inline bool has_space(const struct buf *b, size_t n)
{
	return !b->failed && b->len + n < b->cap && b->len + n <= b->max;
}

static inline void end_set(struct buf *b, char *end)
{
	*end = '\0';
	b->len = (size_t)(end - b->p);
}

static __attribute__((noinline)) void varint_add(struct buf *ret, uint64_t v)
{
	char out[VARINT_MAX];

	(void)buf_add(ret, out, (size_t)(varint_put(out, v) - out));
}

void tlv_varint_write(struct buf *ret, uint64_t v)
{
	if (has_space(ret, VARINT_MAX))
		end_set(ret, varint_put(ret->p + ret->len, v));
	else
		varint_add(ret, v);
}

/* Writes a field's tag and the varint after it, which is its value or its length. */
static inline void head_write(struct buf *ret, unsigned number, enum tlv_wire wire, uint64_t v)
{
	uint64_t tag = (uint64_t)number << 3 | wire;

	if (has_space(ret, 2 * (size_t)VARINT_MAX)) {
		end_set(ret, varint_put(varint_put(ret->p + ret->len, tag), v));
	} else {
		varint_add(ret, tag);
		varint_add(ret, v);
	}
}

static void bytes_write(struct buf *ret, unsigned number, const void *p, size_t n)
{
	head_write(ret, number, TLV_BYTES, n);
	if (has_space(ret, n))
		end_set(ret, mempcpy(ret->p + ret->len, p, n));
	else
		(void)buf_add(ret, p, n);
}

/* Reserves one byte for the length of what follows; most structs are shorter than 128 bytes. */
static size_t length_begin(struct buf *ret, unsigned number)
{
	head_write(ret, number, TLV_BYTES, 0);
	return ret->len;
}

static void length_end(struct buf *ret, size_t start)
{
	size_t n = ret->len - start, extra = 0;

	for (size_t v = n; v >= 0x80; v >>= 7)
		extra++;
	if (ret->failed || (extra && buf_reserve(ret, extra) < 0))
		return;
	if (extra) {
		memmove(ret->p + start + extra, ret->p + start, n);
		end_set(ret, ret->p + ret->len + extra);
	}
	(void)varint_put(ret->p + start - 1, n);
}

static void struct_write(const struct table *t, const void *obj, struct buf *ret);

static void nested_write(struct buf *ret, unsigned number, const struct table *sub, const void *obj)
{
	size_t start = length_begin(ret, number);

	struct_write(sub, obj, ret);
	length_end(ret, start);
}

/* Omits an empty embedded struct. An empty struct behind a pointer is written, to show presence. */
static void embedded_write(struct buf *ret, const struct field *f, const void *obj)
{
	size_t before = ret->len, start = length_begin(ret, f->number);

	struct_write(f->sub, obj, ret);
	if (ret->len > start)
		length_end(ret, start);
	else
		ret->len = before;
}

static void list_write(const struct field *f, const struct table_list *list, struct buf *ret)
{
	bool map = f->type == FIELD_TYPE_MAP;
	size_t size = map ? map_entry_size(f->sub) : f->sub->size;

	for (size_t i = 0; i < list->n; i++) {
		const char *item = list->v + i * size;
		size_t start;

		if (!map) {
			nested_write(ret, f->number, f->sub, item);
			continue;
		}
		start = length_begin(ret, f->number);
		bytes_write(ret, 1, *(char *const *)item, strlen(*(char *const *)item));
		nested_write(ret, 2, f->sub, item + sizeof(char *));
		length_end(ret, start);
	}
}

static void strmap_write(const struct field *f, const struct strmap *m, struct buf *ret)
{
	for (size_t i = 0; i < m->n; i++) {
		size_t start = length_begin(ret, f->number);

		bytes_write(ret, 1, m->v[i].key, strlen(m->v[i].key));
		bytes_write(ret, 2, m->v[i].value, strlen(m->v[i].value));
		length_end(ret, start);
	}
}

static void opt_write(const struct field *f, const void *opt, struct buf *ret)
{
	if (!opt)
		return;
	if (f->type == FIELD_TYPE_OPT_BOOL)
		head_write(ret, f->number, TLV_VARINT, *(const bool *)opt);
	else if (f->type == FIELD_TYPE_OPT_I64)
		head_write(ret, f->number, TLV_VARINT, zigzag(*(const int64_t *)opt));
	else
		head_write(ret, f->number, TLV_VARINT, *(const uint64_t *)opt);
}

static void number_write(const struct field *f, const void *at, struct buf *ret)
{
	uint64_t v;

	switch (f->type) {
	case FIELD_TYPE_BOOL:
		v = *(const bool *)at;
		break;
	case FIELD_TYPE_I32:
		v = zigzag(*(const int32_t *)at);
		break;
	case FIELD_TYPE_U32:
	case FIELD_TYPE_ENUM:
		v = *(const uint32_t *)at;
		break;
	case FIELD_TYPE_I64:
	case FIELD_TYPE_TIME:
		v = zigzag(*(const int64_t *)at);
		break;
	default:
		v = *(const uint64_t *)at;
	}
	if (v)
		head_write(ret, f->number, TLV_VARINT, v);
}

static void field_write(const struct field *f, const void *obj, struct buf *ret)
{
	const void *at = field_at(f, obj);
	const char *s = f->type >= FIELD_TYPE_STR ? *(char *const *)at : NULL;
	const struct strs *list = at;

	switch (f->type) {
	case FIELD_TYPE_STR:
	case FIELD_TYPE_RAW:
		if (s)
			bytes_write(ret, f->number, s, strlen(s));
		break;
	case FIELD_TYPE_BYTES:
		if (list->n)
			bytes_write(ret, f->number, s, list->n);
		break;
	case FIELD_TYPE_DOUBLE:
		if (*(const double *)at != 0) {
			tlv_varint_write(ret, (uint64_t)f->number << 3 | TLV_FIXED64);
			(void)buf_add(ret, at, 8);
		}
		break;
	case FIELD_TYPE_OPT_BOOL:
	case FIELD_TYPE_OPT_I64:
	case FIELD_TYPE_OPT_U64:
		opt_write(f, s, ret);
		break;
	case FIELD_TYPE_STRS:
	case FIELD_TYPE_SET:
		for (size_t i = 0; i < list->n; i++)
			bytes_write(ret, f->number, list->v[i], strlen(list->v[i]));
		break;
	case FIELD_TYPE_STRMAP:
		strmap_write(f, at, ret);
		break;
	case FIELD_TYPE_OBJ:
		embedded_write(ret, f, at);
		break;
	case FIELD_TYPE_PTR:
		if (s)
			nested_write(ret, f->number, f->sub, s);
		break;
	case FIELD_TYPE_LIST:
	case FIELD_TYPE_MAP:
		list_write(f, at, ret);
		break;
	default:
		number_write(f, at, ret);
	}
}

static void struct_write(const struct table *t, const void *obj, struct buf *ret)
{
	struct table_rest **rest = table_rest_at(t, obj);

	for (const struct field *f = t->fields, *end = f + t->n_fields; f < end; f++) {
		if (!f->number)
			continue;
		if (f->flags & FIELD_SECRET)
			ret->secret = true;
		if (!field_is_zero(f, obj))
			field_write(f, obj, ret);
	}
	if (rest && *rest)
		(void)buf_add(ret, (*rest)->p, (*rest)->n);
}

int tlv_write(const struct table *t, const void *obj, struct buf *ret)
{
	struct_write(t, obj, ret);
	return buf_status(ret);
}
