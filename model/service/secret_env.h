/*
 * Secrets as environment variables: the container label shoal.secret-env.
 *
 * The label can only name secrets that the service refers to. Access checks, delivery to nodes and
 * rotation therefore need not know about it.
 */
#pragma once

#include "model/swarm/task_spec.h"

struct secret_variable {
	char *name;
	size_t secret; /* a position in container_spec.secrets */
};

struct secret_env {
	LIST_OF(struct secret_variable) list;
	size_t bytes; /* the sum of "NAME=value" and a NUL over the values that were checked */
};

/* Parses the label into the zeroed `ret`. Returns 0 or -EINVAL. Always call secret_env_done(). */
int secret_env_read(const struct container_spec *c, struct secret_env *ret, struct err *e);
/* Checks that `v` can have this value, and counts its size. Returns 0 or -EINVAL. */
int secret_env_value_check(struct secret_env *env, const struct secret_variable *v,
			   const void *value, size_t n, struct err *e);
void secret_env_done(struct secret_env *env);
