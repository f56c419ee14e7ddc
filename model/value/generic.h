/*
 * Generic resources.
 *
 * An operator declares a node's resources by name ("GPU=UUID1") or by count ("SSD=3"). Tasks
 * reserve them, and each task records what it was assigned. The scheduler, the constraint enforcer,
 * the daemon's options and the agent use these functions. The lists are short, so they are searched
 * linearly.
 */
#pragma once

#include "base/err.h"
#include "base/table/table.h"

/* One individually named resource. */
struct generic_named {
	char *kind;
	char *value;
	struct table_rest *rest;
};
extern const struct table generic_named_table;

/* A number of interchangeable resources. */
struct generic_discrete {
	char *kind;
	int64_t value;
	struct table_rest *rest;
};
extern const struct table generic_discrete_table;

/* Exactly one of `named` and `discrete` is set. */
struct generic_resource {
	struct generic_named *named;
	struct generic_discrete *discrete;
	struct table_rest *rest;
};
extern const struct table generic_resource_table;

struct generics {
	struct generic_resource *v;
	size_t n;
};

void generics_done(struct generics *g);
/*
 * Parses "KIND=VALUE" terms and appends them to `ret`. A numeric value is a count, and any other
 * value is a name. Returns 0 or -EINVAL.
 */
int generics_parse(const struct strs *texts, struct generics *ret, struct err *e);
/*
 * Appends the resources that a node reports, dropping any that generics_parse() would reject. Nodes
 * are not trusted, and the scheduler iterates over this list often.
 */
void generics_add_valid(const struct generics *reported, struct generics *ret);
/* Validates a service's reservations, which must not contain duplicates. Returns 0 or -EINVAL. */
int generics_request_check(const struct generics *wants, struct err *e);
/* Returns whether `has` can satisfy `wants`. */
bool generics_enough(const struct generics *has, const struct generics *wants);
/* Appends to `ret` the resources from `has` that satisfy `wants`. `has` must have enough. */
void generics_choose(const struct generics *has, const struct generics *wants,
		     struct generics *ret);
/* Adds copies of `what` to `to`, merging counts of the same kind. */
void generics_add(struct generics *to, const struct generics *what);
/* Subtracts `what` from `from` as far as possible. Returns false if anything was missing. */
bool generics_take(struct generics *from, const struct generics *what);
/* Appends "DOCKER_RESOURCE_KIND=VALUE,VALUE" for each kind, with the kind in upper case. */
void generics_env(const struct generics *given, struct strs *env);
