/*
 * Decoding of many similar documents that json_write() has produced.
 *
 * Stored records repeat most of their values. A series remembers each field's latest text and
 * value, and calls jansson only for a text that differs.
 */
#pragma once

#include "base/table/table.h"

struct json_series;

struct json_series *json_series_new(const struct table *t);
void json_series_free(struct json_series *s);
/* Has the same results as json_read() with the series' table. */
int json_series_read(struct json_series *s, const char *text, size_t n, void *ret, struct err *e);
