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
 * keep their values. Returns NULL if the struct holds a secret or a map of structs.
 */
void *table_dup_packed(const struct table *t, const void *src);
