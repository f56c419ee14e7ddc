/*
 * Parsing of the Engine API's query parameters: booleans, numbers, times and filters.
 *
 * All input is untrusted.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/http/http_url.h"
#include "base/table/table.h"

/*
 * Returns false for "", 0, no, false and none in any case, and true for any other value. Returns
 * `missing` if the parameter is absent.
 */
bool query_bool(const struct http_query *q, const char *name, bool missing);
/* Parses a decimal number in [min, max]. Absent or "" gives `missing`. Returns 0 or -EINVAL. */
int query_int(const struct http_query *q, const char *name, int64_t missing, int64_t min,
	      int64_t max, int64_t *ret, struct err *e);
/*
 * Parses a time: Unix seconds[.nanoseconds], RFC 3339, or a duration before `now_ns`. Absent, ""
 * and "0" leave `*ret_ns` unchanged. Returns 0 or -EINVAL.
 */
int query_time(const struct http_query *q, const char *name, int64_t now_ns, int64_t *ret_ns,
	       struct err *e);

/* Appends every value of a parameter that may be repeated. */
void query_values(const struct http_query *q, const char *name, struct strs *ret);

struct filter_value {
	char *key;
	char *value;
};
/* A list of key/value pairs. An object must match every key, and any one value of each key. */
struct filters {
	struct filter_value *v;
	size_t count;
	size_t steps; /* of name filters; a list resets it when it has yielded to the event loop */
	bool gave_up; /* a name filter reached a limit, so its result is unknown */
};

/*
 * Parses {"key":{"value":true}} or the older {"key":["value"]}. NULL, "" and "null" mean none.
 * Returns -EINVAL for a key that is not in the NULL-terminated `allowed`.
 */
int filters_parse(const char *text, const char *const *allowed, struct filters *ret, struct err *e);
/* Like filters_parse(), for the query parameter "filters". */
int filters_read(const struct http_query *q, const char *const *allowed, struct filters *ret,
		 struct err *e);
void filters_done(struct filters *f);

bool filters_has(const struct filters *f, const char *key);
/* Returns the `i`-th value of a key, or NULL after the last. */
const char *filters_value(const struct filters *f, const char *key, size_t i);
/* Appends every value of a key. */
void filters_values(const struct filters *f, const char *key, struct strs *ret);
/*
 * These return whether a filter value equals `value`, or is a prefix of it. All filters_match
 * functions return true if the key is not in the filters.
 */
bool filters_match(const struct filters *f, const char *key, const char *value);
bool filters_match_prefix(const struct filters *f, const char *key, const char *value);
/* Matches by equality or as an unanchored regular expression. Check filters_status() afterwards. */
bool filters_match_name(struct filters *f, const char *key, const char *value);
/* Returns -EINVAL if filters_match_name() gave up on any name, so the list may be incomplete. */
int filters_status(const struct filters *f, struct err *e);
/* Requires every value of the key, "k" or "k=v", to match the labels. */
bool filters_match_labels(const struct filters *f, const char *key, const struct strmap *labels);
/* Parses a boolean filter, such as "dangling". Returns 0 or -EINVAL. */
int filters_bool(const struct filters *f, const char *key, bool missing, bool *ret, struct err *e);
/* Parses the filter "until". Leaves `*ret_ns` unchanged if it is absent. Returns 0 or -EINVAL. */
int filters_until(const struct filters *f, int64_t *ret_ns, struct err *e);
