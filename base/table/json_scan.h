/*
 * Fast decoding of the JSON that json_write() has produced.
 */
#pragma once

#include "base/table/table.h"

/*
 * Has the same results as json_read(), and is several times faster on the output of json_write().
 * It is slower on any other text, so use it for stored documents and not for requests.
 */
int json_scan(const struct table *t, const char *text, size_t n, void *ret, struct err *e);
