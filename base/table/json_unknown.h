/*
 * Finding members that a table does not know, without parsing the JSON text twice.
 */
#pragma once

#include "base/table/table.h"

/* Receives the whole document, which is valid only during the call. */
typedef void json_unknown_found(void *arg, json_t *document);

/*
 * Like json_read(), but if that succeeds and has ignored a member that is not null, it calls
 * `found` once. `found` may be NULL.
 */
int json_read_noting(const struct table *t, const char *text, size_t n, void *ret,
		     json_unknown_found *found, void *arg, struct err *e);
