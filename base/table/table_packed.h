/*
 * Decoding or copying a struct into a single allocation.
 *
 * An ordinary struct has an allocation for each string, list and nested struct. A packed one is
 * smaller, and faster to create, read and free, but its fields cannot be replaced.
 */
#pragma once

#include "base/table/table.h"

/*
 * Like tlv_read(), but returns a packed struct. Release it with free() alone, and copy it with
 * table_dup() to change it. Only small structs of integers, strings, lists, string maps and other
 * such structs can be packed. Returns NULL for anything else, including secrets, unknown fields and
 * corrupt data; the caller then uses tlv_read().
 */
void *tlv_read_packed(const struct table *t, const void *p, size_t n);

/*
 * Like table_dup(), but returns a packed struct, of any size. Members that the table does not list
 * keep their values. Returns NULL if the struct holds a secret.
 */
void *table_dup_packed(const struct table *t, const void *src);

/* The fields in which a struct differs from another, its base, in a single allocation. */
struct table_delta;

/*
 * Compares the fields of the struct and of its embedded structs, and copies those that differ.
 * Release the result with free(). Returns NULL if one of them holds a secret, or if such a struct
 * has unknown fields.
 */
struct table_delta *table_delta_new(const struct table *t, const void *base, const void *obj);
/*
 * Makes `obj`, a shallow copy of the base, equal to the original struct. It then borrows from the
 * base and from the delta.
 */
void table_delta_apply(const struct table_delta *delta, void *obj);
