/*
 * Helpers shared by the stack commands.
 */
#pragma once

#include "cli/build/spec.h"
#include "cli/cli.h"
#include "model/compose/stack.h"
#include "cli/service/update/progress.h"

/* Returns "com.docker.stack.namespace=NAME", or the bare key for NULL. The caller frees it. */
char *stack_label(const char *name);
/*
 * Lists the objects of one `family` (such as "services") in a stack, or in all if `name` is NULL.
 */
int stack_get(struct cli *c, const char *family, const char *name, const struct table *t, void *ret,
	      struct err *e);

/* A view of the fields that identify a secret, config or network. */
struct stack_item_spec {
	char *name;
};
struct stack_item {
	char *id;
	char *name; /* set for a network */
	char *scope;
	struct version version;
	struct stack_item_spec spec; /* set for a secret or config */
};
extern const struct table stack_item_table;
VIEW_LIST(stack_item);

/* Returns true if the label shoal.rotate lets the content of the secret or config change. */
bool stack_blob_rotates(const struct compose_blob *b);
/* Returns the service with that name, or NULL. */
const struct service_view *stack_listed_service(const struct list_service_view *all,
						const char *name);
/* Copies into `spec` the state that a redeploy must preserve from the existing service. */
void stack_service_keep(const struct stack *s, struct service_spec *spec,
			const struct service_view *was);
/* Translates a `build` section. The caller frees `spec`, even after a failure. */
int stack_build_spec(const struct stack *s, const struct stack_build *b, struct build_spec *spec,
		     struct err *e);
/* Returns -EINVAL if a build could copy the env file at the absolute `path` into its image. */
int stack_builds_env_check(const struct stack *s, const char *path, struct err *e);
/* Makes the checks with which stack_build_images() begins, and builds nothing. */
int stack_builds_check(const struct stack *s, struct err *e);
/*
 * Builds the images of the stack's `build` sections, and adds their IDs to `ret_ids`, by the
 * services' images. Returns the exit status.
 */
int stack_build_images(struct cli *c, const struct stack *s, bool quiet, struct strmap *ret_ids);
/* Pins the services' images to digests. `when` is the value of --resolve-image, or NULL. */
int stack_images_pin(struct cli *c, struct stack *s, const char *when, struct err *e);
/* Checks that an external network exists and has swarm scope, unless it is a built-in one. */
int stack_external_check(struct cli *c, const char *name, struct err *e);
/* Prints what deploying the stack would do. */
int stack_plan(struct cli *c, const struct flags *f, const struct compose_project *p,
	       struct stack *s, struct err *e);
/* Prints the grants that the stack needs. Returns the exit status. */
int stack_grants_print(struct cli *c, const struct flags *f, const struct stack *s);
/* If the caller's token may not deploy the stack, prints all reasons and returns true. */
bool stack_grants_refuse(struct cli *c, const struct stack *s);
/* Checks --check-index. Returns -EEXIST if the state has changed since that plan. */
int stack_plan_check(struct cli *c, const struct flags *f, const struct stack *s, struct err *e);

/*
 * Deploys the stack: creates what is missing and updates the rest. The services' changes are added
 * to `ret_services`, in the stack's order.
 */
int stack_apply(struct cli *c, const struct flags *f, struct stack *s,
		struct progress_set *ret_services, struct err *e);
