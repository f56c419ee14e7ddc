/*
 * Table-driven serialization of structs.
 *
 * Each struct type has one static table, from which its JSON and binary encodings and its free,
 * copy and equality functions are derived. No code handles such a struct field by field. The
 * FIELD_* macros check each member's type at compile time.
 *
 * A row has a field number for the binary encoding and a name for JSON. Number 0 means that the
 * field is not stored, and a NULL name that it is not in JSON. A released number is never reused.
 * All structs start zeroed, and zero means "absent" for strings, pointers, lists and maps.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "base/buf.h"
#include "base/err.h"

/* A list of strings. It also holds the Engine API's sets, such as {"a":{},"b":{}}. */
struct strs {
	char **v;
	size_t n;
};

/* A string map, sorted by key and without duplicates. */
struct strmap_entry {
	char *key;
	char *value;
};
struct strmap {
	struct strmap_entry *v;
	size_t n;
};

struct bytes {
	uint8_t *p;
	size_t n;
};

/* Encoded fields from a newer version that this one does not know. */
struct table_rest {
	size_t n;
	uint8_t p[];
};

#define LIST_OF(type)     \
	struct {          \
		type *v;  \
		size_t n; \
	}

/* A map from strings to structs, sorted by key and without duplicates. */
#define MAP_OF(type)                \
	struct {                    \
		struct {            \
			char *key;  \
			type value; \
		} * v;              \
		size_t n;           \
	}

enum field_type {
	FIELD_TYPE_BOOL,
	FIELD_TYPE_I32,
	FIELD_TYPE_U32,
	FIELD_TYPE_I64,
	FIELD_TYPE_U64,
	FIELD_TYPE_DOUBLE,
	FIELD_TYPE_TIME, /* int64_t nanoseconds since the epoch; RFC 3339 in JSON */
	FIELD_TYPE_ENUM, /* an enum counted from 0; its name in JSON */
	FIELD_TYPE_STR,
	FIELD_TYPE_BYTES, /* base64 in JSON */
	FIELD_TYPE_RAW,   /* a char * that holds uninterpreted JSON */
	FIELD_TYPE_OPT_BOOL,
	FIELD_TYPE_OPT_I64,
	FIELD_TYPE_OPT_U64,
	FIELD_TYPE_STRS,
	FIELD_TYPE_SET,
	FIELD_TYPE_STRMAP,
	FIELD_TYPE_OBJ, /* an embedded struct */
	FIELD_TYPE_PTR, /* a pointer to a struct, NULL when absent */
	FIELD_TYPE_LIST,
	FIELD_TYPE_MAP,
};

enum field_flag {
	FIELD_OMIT = 1 << 0, /* omitted from JSON when empty (Go's omitempty) */
	FIELD_NULL = 1 << 1, /* an empty list or map is written as null instead of [] or {} */
	FIELD_ONE = 1 << 2,  /* STRS: a bare string is read as a list of one (Cmd, Entrypoint) */
	FIELD_REQUIRED = 1 << 3, /* reading JSON fails when the member is missing or null */
	FIELD_GIVEN = 1 << 5,    /* STRS, in JSON only: [] differs from null and sets `v` */
	FIELD_SECRET = 1 << 4,   /* never in JSON; wiped when freed; BYTES use locked memory */
};

struct table;

struct field {
	const char *json;
	const struct table *sub;
	const char *const *names; /* ENUM */
	uint32_t offset;
	uint16_t number;
	uint8_t type;
	uint8_t flags;
	uint32_t n_names;
};

struct table {
	const char *name; /* the struct's name, for messages and the list of field numbers */
	const struct field *fields;
	size_t n_fields;
	size_t size;
	size_t rest_end;  /* end offset of the `rest` member; 0 drops unknown fields */
	bool transparent; /* its JSON is that of its only field, as in PortMap's lists */
};

/* A compile error about a negative array size here means that a member has the wrong type. */
#define FIELD_CHECK(ok) (0 * sizeof(char[(ok) ? 1 : -1]))
#define FIELD_IS(T, member, type) \
	FIELD_CHECK(__builtin_types_compatible_p(__typeof__(((T *)0)->member), type))
#define FIELD_ROW(T, num, member, kind, json_name, field_flags, check, ...)               \
	{                                                                                 \
		.json = (json_name), .offset = (uint32_t)(offsetof(T, member) + (check)), \
		.number = (num), .type = (kind), .flags = (field_flags), ##__VA_ARGS__    \
	}
#define FIELD_PLAIN(T, num, m, kind, ctype, json_name, flag) \
	FIELD_ROW(T, num, m, kind, json_name, flag, FIELD_IS(T, m, ctype))

#define FIELD_BOOL(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_BOOL, bool, j, f)
#define FIELD_I32(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_I32, int32_t, j, f)
#define FIELD_U32(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_U32, uint32_t, j, f)
#define FIELD_I64(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_I64, int64_t, j, f)
#define FIELD_U64(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_U64, uint64_t, j, f)
#define FIELD_DOUBLE(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_DOUBLE, double, j, f)
#define FIELD_TIME(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_TIME, int64_t, j, f)
#define FIELD_STR(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_STR, char *, j, f)
#define FIELD_RAW(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_RAW, char *, j, f)
#define FIELD_BYTES(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_BYTES, struct bytes, j, f)
#define FIELD_OPT_BOOL(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_OPT_BOOL, bool *, j, f)
#define FIELD_OPT_I64(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_OPT_I64, int64_t *, j, f)
#define FIELD_OPT_U64(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_OPT_U64, uint64_t *, j, f)
#define FIELD_STRS(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_STRS, struct strs, j, f)
#define FIELD_SET(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_SET, struct strs, j, f)
#define FIELD_STRMAP(T, num, m, j, f) FIELD_PLAIN(T, num, m, FIELD_TYPE_STRMAP, struct strmap, j, f)

/* `value_names` is a static array of strings indexed by the enum's value. */
#define FIELD_ENUM(T, num, m, j, f, value_names)                                           \
	FIELD_ROW(T, num, m, FIELD_TYPE_ENUM, j, f,                                        \
		  FIELD_CHECK(sizeof(((T *)0)->m) == sizeof(int)), .names = (value_names), \
		  .n_names = sizeof(value_names) / sizeof((value_names)[0]))

/* `tag` is the struct's name; its table is called tag_table. */
#define FIELD_OBJ(T, num, m, j, f, tag) \
	FIELD_ROW(T, num, m, FIELD_TYPE_OBJ, j, f, FIELD_IS(T, m, struct tag), .sub = &tag##_table)
#define FIELD_PTR(T, num, m, j, f, tag)                                          \
	FIELD_ROW(T, num, m, FIELD_TYPE_PTR, j, f, FIELD_IS(T, m, struct tag *), \
		  .sub = &tag##_table)
#define FIELD_LIST(T, num, m, j, f, tag)                                            \
	FIELD_ROW(T, num, m, FIELD_TYPE_LIST, j, f, FIELD_IS(T, m.v, struct tag *), \
		  .sub = &tag##_table)
#define FIELD_MAP(T, num, m, j, f, tag)                                                       \
	FIELD_ROW(T, num, m, FIELD_TYPE_MAP, j, f,                                            \
		  FIELD_CHECK(__builtin_types_compatible_p(__typeof__(((T *)0)->m.v->value),  \
							   struct tag) &&                     \
			      offsetof(__typeof__(*((T *)0)->m.v), value) == sizeof(char *)), \
		  .sub = &tag##_table)

/* Defines `tag_table` for `struct tag` from the static array `rows`. */
#define TABLE_DEFINE(tag, rows, ...)                                                    \
	const struct table tag##_table = {.name = #tag,                                 \
					  .fields = (rows),                             \
					  .n_fields = sizeof(rows) / sizeof((rows)[0]), \
					  .size = sizeof(struct tag),                   \
					  ##__VA_ARGS__}
/* A TABLE_DEFINE option: unknown fields are kept in the member `struct table_rest *rest`. */
#define TABLE_REST(tag)                                                        \
	.rest_end = offsetof(struct tag, rest) + sizeof(struct table_rest *) + \
		    FIELD_IS(struct tag, rest, struct table_rest *)

/* Memory. An object is any struct that a table describes. */

/* Frees the object's contents and zeroes its fields, but does not free the struct itself. */
void table_done(const struct table *t, void *obj);
/* Calls table_done() and free(). Accepts NULL. */
void table_free(const struct table *t, void *obj);
/* Makes `dst` (uninitialised or zeroed) a deep copy of `src`. */
void table_copy(const struct table *t, void *dst, const void *src);
/*
 * Copies each field that is empty in `dst` from `src`, also within embedded structs. Booleans are
 * never copied, because false is a value.
 */
void table_fill(const struct table *t, void *dst, const void *src);
/* Returns a deep copy, or NULL for NULL. Free it with table_free(). */
void *table_dup(const struct table *t, const void *src);
/* Compares all fields deeply, including unstored and unknown ones. */
bool table_equal(const struct table *t, const void *a, const void *b);

/* Returns the latest TIME field at any depth, or 0 if there is none. */
int64_t table_last_time(const struct table *t, const void *obj);
/* Moves each TIME field after `after_ns` back by `by_ns`. Returns the latest original value. */
int64_t table_times_rewind(const struct table *t, void *obj, int64_t after_ns, int64_t by_ns);

/* JSON */

/*
 * Parses one JSON text into the zeroed `ret`. As in Go, names are case-insensitive, unknown members
 * are ignored and null means absent. On failure, it returns -EINVAL with the member's path in the
 * message and leaves `ret` zeroed. The caller must limit `n`.
 */
int json_read(const struct table *t, const char *text, size_t n, void *ret, struct err *e);
/* Like json_read(), for a value that is already parsed. */
int json_read_value(const struct table *t, const json_t *value, void *ret, struct err *e);
/* Appends the object as compact JSON. Returns 0, or -EMSGSIZE if `ret` is full. */
int json_write(const struct table *t, const void *obj, struct buf *ret);
/* Appends `n` bytes as a JSON string, with U+FFFD for invalid UTF-8. Returns 0 or -EMSGSIZE. */
int json_quote(struct buf *ret, const char *s, size_t n);

/* Binary (the Protocol Buffers wire format: varint, fixed 64, length-delimited) */

/* Appends the stored fields. Returns 0, or -EMSGSIZE if `ret` is full. */
int tlv_write(const struct table *t, const void *obj, struct buf *ret);
/*
 * Decodes the output of any version's tlv_write() into the zeroed `ret`. If the data is corrupt, it
 * returns -EBADMSG and leaves `ret` zeroed.
 */
int tlv_read(const struct table *t, const void *p, size_t n, void *ret, struct err *e);

/* Appends a base-128 varint, for callers that frame objects themselves. */
void tlv_varint_write(struct buf *ret, uint64_t v);
/* Reads a varint and advances `*p`, never past `end`. Returns 0 or -EBADMSG. */
int tlv_varint_read(const uint8_t **p, const uint8_t *end, uint64_t *ret);

/*
 * Validates a table and its nested tables for tests: numbers and names are unique, fields lie
 * within the struct, and stored structs keep unknown fields. Returns 0 or -EINVAL.
 */
int table_check(const struct table *t, struct err *e);

/* Lists and maps of strings. They copy the strings that are passed in. */
void strs_add(struct strs *s, const char *value);
void strs_done(struct strs *s);
bool strs_has(const struct strs *s, const char *value);
#define STRS_EACH(item, list)                                                            \
	for (char **item##_at = (list)->v, *item;                                        \
	     (size_t)(item##_at - (list)->v) < (list)->n && ((item = *item##_at), true); \
	     item##_at++)
#define LIST_EACH(item, list)                                                                    \
	for (__typeof__((list)->v + 0) item = (list)->v; (size_t)(item - (list)->v) < (list)->n; \
	     item++)

/* Returns the value, or NULL if the key is absent. It is valid until the map changes. */
const char *strmap_get(const struct strmap *m, const char *key);
void strmap_set(struct strmap *m, const char *key, const char *value);
void strmap_remove(struct strmap *m, const char *key);
void strmap_done(struct strmap *m);

/* Appends a zeroed item to a LIST_OF and returns it. The pointer is valid until the next change. */
#define LIST_ADD(list) \
	((__typeof__((list)->v))list_add_((void **)&(list)->v, &(list)->n, sizeof *(list)->v))
void *list_add_(void **v, size_t *n, size_t size);

/* MAP_GET returns a MAP_OF's value for `key`, or NULL. MAP_PUT adds a zeroed one if needed. */
#define MAP_GET(map, key_) \
	((__typeof__(&(map)->v->value))map_find_((map)->v, (map)->n, sizeof *(map)->v, key_))
#define MAP_PUT(map, key_)                                                                       \
	((__typeof__(&(map)->v->value))map_put_((void **)&(map)->v, &(map)->n, sizeof *(map)->v, \
						key_))
void *map_find_(const void *v, size_t n, size_t size, const char *key);
void *map_put_(void **v, size_t *n, size_t size, const char *key);
