/*
 * The syntax tree of a Compose document.
 *
 * Each node records its source position. YAML aliases are expanded to copies, so a tree can be
 * merged and pruned freely; a budget limits the expansion. This file knows no Compose keys.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

enum compose_type { COMPOSE_NULL, COMPOSE_TEXT, COMPOSE_LIST, COMPOSE_MAP };
enum compose_tag { COMPOSE_MERGE, COMPOSE_RESET, COMPOSE_OVERRIDE }; /* !reset, !override */

struct compose_node {
	enum compose_type type;
	enum compose_tag tag;
	bool quoted; /* quoted or block scalar: never a number or boolean */
	bool broken; /* its interpolation failed, so further problems with it are not reported */
	const char *file; /* borrowed from the project */
	size_t line;      /* starts at 1 */
	size_t column;
	size_t end_line, end_column; /* just after a scalar */
	char *key;                   /* set on the children of a map */
	char *text;                  /* COMPOSE_TEXT */
	struct compose_node **v;
	size_t n;
};

/* The extent of a scalar in its file. */
struct compose_span {
	size_t line, column, end_line, end_column;
};

/* These create a node with the source position of `at`, which may be NULL. */
struct compose_node *compose_new(enum compose_type type, const struct compose_node *at);
struct compose_node *compose_new_text(const char *text, const struct compose_node *at);
void compose_free(struct compose_node *n);
void compose_free_at(struct compose_node **n);
#define auto_node CLEANUP(compose_free_at) struct compose_node
/*
 * Deducts `values`, and one more for each LIMIT_COMPOSE_VALUE_BYTES of `bytes`, from `*budget`.
 * Returns false, and empties the budget, if it is too small.
 */
bool compose_charge(size_t *budget, size_t values, size_t bytes);
/* Sets the error of an exhausted budget. Returns -EINVAL. */
int compose_budget_err(struct err *e, const struct compose_node *at);
/* Returns a deep copy, deducting its nodes from `*budget`, or NULL if the budget runs out. */
struct compose_node *compose_copy(const struct compose_node *n, size_t *budget);

/* Returns the child with that key, or NULL if there is none or `map` is NULL or not a map. */
struct compose_node *compose_get(const struct compose_node *map, const char *key);
/* Appends `child` to the map, or replaces the child with that key. Takes ownership of it. */
void compose_put(struct compose_node *map, const char *key, struct compose_node *child);
/* Appends `child` to the list. Takes ownership of it. */
void compose_add(struct compose_node *list, struct compose_node *child);
void compose_remove(struct compose_node *map, const char *key);
/* Compares two trees by structure and text, ignoring source positions. */
bool compose_equal(const struct compose_node *a, const struct compose_node *b);

/* Like err_set(), but prefixes the message with "file:line:column: ". Returns -EINVAL. */
int compose_err(struct err *e, const struct compose_node *at, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
