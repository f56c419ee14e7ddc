/*
 * Secrets and configs.
 *
 * Both are named data that tasks receive as files, and they share one struct. They differ in their
 * size limits (base/limits/swarm/secret.h) and in that the API never returns a secret's data. The
 * data is immutable, so a task always gets what its service referred to.
 *
 * Rotation therefore creates a successor with a new ID, which takes over the name. The old object
 * is then superseded: it is renamed NAME@ID, which no user can choose, and is left out of lists. It
 * stays for as long as services need it, so that a rollback can restore the old content.
 */
#pragma once

#include "model/swarm/object.h"
#include "model/swarm/task_spec.h"

struct secret_spec {
	char *name;
	struct strmap labels;
	struct bytes data;         /* wiped when freed; this table never writes it as JSON */
	struct driver *driver;     /* an external store; not supported */
	struct driver *templating; /* NULL if the data is delivered unchanged */
	struct table_rest *rest;
};
extern const struct table secret_spec_table;

/* KIND_SECRET or KIND_CONFIG. */
struct secret {
	struct object o;
	struct secret_spec spec;
	struct table_rest *rest;
};
extern const struct table secret_table;
extern const struct table config_table;

/* Returns the name that the secret or config gets when it is superseded. The caller frees it. */
char *secret_superseded_name(const struct object *o);
bool secret_is_superseded(const struct object *o);
/* Returns whether the secret or config has this name, or had it until it was superseded. */
bool secret_has_name(const struct object *o, const char *name);

/* Returns the normalized path in the container for the target `name`. The caller frees it. */
char *secret_target_path(enum object_kind kind, const char *name);
