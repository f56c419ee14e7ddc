/*
 * The binary encoding of structs, used in the Raft log, snapshots and streams. See table.h.
 *
 * The wire types are those of Protocol Buffers: 0 varint, 1 fixed 64-bit, 2 length-delimited.
 * Signed numbers use zigzag encoding. A list repeats its field, and a map entry is {1: key, 2:
 * value}. Absent values take no bytes, but an optional number that is present is written even if it
 * is 0. Unknown fields are preserved and written after the known ones.
 */
#include <errno.h>

#include "base/mem.h"
#include "base/table/table_impl.h"
#include "base/table/table_packed.h"

#define TLV_DEPTH 24         /* nesting depth of structs */
#define TLV_REST (64u << 10) /* bytes of unknown fields kept in one struct */

#define VARINT_MAX 10   /* bytes */
#define PACKED_MAX 2048 /* bytes of a packed struct with everything that it points to */

enum tlv_wire { TLV_VARINT = 0, TLV_FIXED64 = 1, TLV_BYTES = 2 };

static uint64_t zigzag(int64_t v)
{
	return (uint64_t)v << 1 ^ (uint64_t)(v >> 63);
}

static int64_t unzigzag(uint64_t v)
{
	return (int64_t)(v >> 1) ^ -(int64_t)(v & 1);
}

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

static inline int varint_read(const uint8_t **p, const uint8_t *end, uint64_t *ret)
{
	const uint8_t *at = *p;
	uint64_t v = 0;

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

int tlv_varint_read(const uint8_t **p, const uint8_t *end, uint64_t *ret)
{
	return varint_read(p, end, ret);
}

/* Writes a field's tag and the varint after it, which is its value or its length. */
static void head_write(struct buf *ret, unsigned number, enum tlv_wire wire, uint64_t v)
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

static void varint_field(struct buf *ret, unsigned number, uint64_t v)
{
	head_write(ret, number, TLV_VARINT, v);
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
		varint_field(ret, f->number, *(const bool *)opt);
	else if (f->type == FIELD_TYPE_OPT_I64)
		varint_field(ret, f->number, zigzag(*(const int64_t *)opt));
	else
		varint_field(ret, f->number, *(const uint64_t *)opt);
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
		varint_field(ret, f->number, v);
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

static void optional_read(const struct field *f, uint64_t v, void *ret)
{
	if (f->type == FIELD_TYPE_OPT_BOOL)
		*(bool *)ret = v != 0;
	else if (f->type == FIELD_TYPE_OPT_I64)
		*(int64_t *)ret = unzigzag(v);
	else
		*(uint64_t *)ret = v;
}

static int number_read(const struct field *f, const struct tlv_item *item, void *at)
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

static enum tlv_wire field_wire(const struct field *f)
{
	if (f->type == FIELD_TYPE_DOUBLE)
		return TLV_FIXED64;
	if (f->type < FIELD_TYPE_STR ||
	    (f->type >= FIELD_TYPE_OPT_BOOL && f->type <= FIELD_TYPE_OPT_U64))
		return TLV_VARINT;
	return TLV_BYTES;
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
		strings->v = xreallocarray(strings->v, strings->n + 1, sizeof *strings->v);
		strings->v[strings->n++] = NULL;
		return text_read(item, &strings->v[strings->n - 1]);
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

/* ---- Decoding into a single allocation ---- */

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
