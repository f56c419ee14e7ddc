/*
 * Facts, from which the changes in an audit record are derived.
 *
 * A fact is one sensitive property of an object, as "FIELD" or "FIELD=VALUE". A hidden fact also
 * has a value that is compared but never recorded. Only this module includes this header.
 */
#pragma once

#include "base/table/table.h"

struct fact;

/* Zero-initialize it. */
struct facts {
	LIST_OF(struct fact) list;
	bool updated; /* the object has two versions; otherwise hidden facts are left out */
};

/* Adds a fact, and takes ownership of `text`. */
void fact_take(struct facts *f, char *text);
/* These add nothing for an empty value. */
void fact_flag(struct facts *f, const char *field, bool set);
void fact_text(struct facts *f, const char *field, const char *value);
void fact_texts(struct facts *f, const char *field, const struct strs *values);
/* Adds the digest of a long value that is no secret, such as a certificate. */
void fact_digest(struct facts *f, const char *field, const void *p, size_t n);
/* Adds "FIELD=NAME", or "FIELD" if `name` is NULL. The values of equal facts form a list. */
void fact_hidden(struct facts *f, const char *field, const char *name, const void *p, size_t n);

/* Appends the differences to `ret`, sorted by field, and frees both lists. `old` may be NULL. */
void facts_compare(struct facts *old, struct facts *cur, struct strs *ret);
