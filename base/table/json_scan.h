/*
 * Fast decoding of compact JSON.
 */
#pragma once

#include "base/table/table.h"

/*
 * Has the same results as json_read(), and is several times faster on the output of json_write()
 * and of the usual clients. Other text may be parsed once for each level of the table's nesting, so
 * use it only for stored documents and small requests.
 */
int json_scan(const struct table *t, const char *text, size_t n, void *ret, struct err *e);
