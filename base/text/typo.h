/*
 * Suggestions for mistyped names, for messages that end in "did you mean ...?".
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define TYPO_FAR 3

/* Returns the edit distance, counting substitutions, insertions, deletions and adjacent swaps. */
size_t typo_distance(const char *a, const char *b);
/*
 * Returns true, and updates `*best`, if `text` is a plausible typo for `name` with an edit distance
 * below `*best`. Initialise `*best` to TYPO_FAR. A prefix of two or more characters has distance 1.
 */
bool typo_nearer(const char *text, const char *name, size_t *best);
/* Returns the name for which `text` is the most plausible typo, or NULL. Skips NULL names. */
const char *typo_nearest(const char *text, const char *const *names, size_t n);
