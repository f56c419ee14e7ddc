/*
 * Reading typed values from Compose nodes.
 *
 * A value of the wrong type is recorded as a problem of the project and leaves the output
 * unchanged. A missing or null value leaves it unchanged silently.
 */
#pragma once

#include <stdint.h>

#include "model/compose/project.h"

typedef void (*compose_key_fn)(struct compose_project *p, const struct compose_node *n, void *data);
/*
 * One known key of a map. It is read by `fn`. Without `fn`, the key is unsupported, which is a
 * problem. An unsupported key is still accepted if its value
 * changes nothing: null, false, empty or one of the words in `plain`.
 */
struct compose_key {
	const char *name;
	compose_key_fn fn;
	const char *why;   /* why the key is unsupported */
	const char *plain; /* space-separated values that match the default; may be NULL */
};
/* Returns whether the value is null, false, empty or one of the words in `plain`, which may be
 * NULL. */
bool compose_is_default(const struct compose_node *n, const char *plain);
/* Dispatches each key of `map` through `keys`. Skips x-* keys; unknown keys are problems. */
void compose_keys(struct compose_project *p, const struct compose_node *map,
		  const struct compose_key *keys, size_t n, void *data);
/* Records a problem for each key of `map` other than x-* and the space-separated `known`. */
void compose_keys_check(struct compose_project *p, const struct compose_node *map,
			const char *known);

void compose_text(struct compose_project *p, const struct compose_node *n, char **ret);
void compose_bool(struct compose_project *p, const struct compose_node *n, bool *ret);
void compose_number(struct compose_project *p, const struct compose_node *n, int64_t min,
		    int64_t max, int64_t *ret);
/* Reads the permissions of a file. It refuses a number such as 440, which lacks its leading 0. */
void compose_mode(struct compose_project *p, const struct compose_node *n, uint32_t *ret);
void compose_real(struct compose_project *p, const struct compose_node *n, double *ret);
void compose_duration(struct compose_project *p, const struct compose_node *n, int64_t *ret);
void compose_bytes(struct compose_project *p, const struct compose_node *n, int64_t *ret);
/* Reads a string that must be one of `names`, and stores its index. */
void compose_choice(struct compose_project *p, const struct compose_node *n,
		    const char *const *names, size_t n_names, size_t *ret);
/* Reads a list of strings, or a single string. */
void compose_strs(struct compose_project *p, const struct compose_node *n, struct strs *ret);
/* Reads a map of strings, or a list of "key=value". */
void compose_strmap(struct compose_project *p, const struct compose_node *n, struct strmap *ret);
/* Reads a list of words, or one string that is split as a shell would split it. */
void compose_words(struct compose_project *p, const struct compose_node *n, struct strs *ret);
