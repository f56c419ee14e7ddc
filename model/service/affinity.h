/*
 * Affinity rules: the labels shoal.placement.with and shoal.placement.avoid.
 *
 * In a stack, a name is relative: it matches only a service of that stack, and may omit the stack's
 * prefix. "/NAME" matches a service of any stack, as does any name in a service without a stack.
 */
#pragma once

#include "model/swarm/service.h"

struct affinity_rule {
	bool avoid;
	bool relative;
	char *service; /* the full name */
};
struct affinity {
	struct affinity_rule *v;
	size_t n;
};

bool affinity_is_set(const struct service_spec *spec);
/* Parses both labels into the zeroed `ret`. On -EINVAL it stays empty. `e` may be NULL. */
int affinity_read(const struct service_spec *spec, struct affinity *ret, struct err *e);
void affinity_done(struct affinity *a);
/* Returns the name of the label that the rule is from. */
const char *affinity_label(const struct affinity_rule *rule);
/* Returns whether both are in the same stack, or both in none. */
bool affinity_same_stack(const struct service_spec *a, const struct service_spec *b);
/* Returns whether a rule of `owner` refers to `other`. */
bool affinity_matches(const struct affinity_rule *rule, const struct service_spec *owner,
		      const struct service_spec *other);
