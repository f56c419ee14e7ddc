/*
 * A temporary set of strings.
 *
 * It finds duplicates in linear time in lists whose length a client chooses. Keys are not copied
 * and must outlive the set.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/mem.h"

struct strset {
	struct strset_item *items;
};

#define auto_strset CLEANUP(strset_done) struct strset

/* Adds the first `len` bytes of `key`. Returns false if the set already had them. */
bool strset_add(struct strset *s, const char *key, size_t len);
bool strset_has(const struct strset *s, const char *key, size_t len);
void strset_done(struct strset *s);
