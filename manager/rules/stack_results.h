/*
 * The results of a stack's versions, and its last good version.
 *
 * The result of the current version follows from the histories of its services. It is stored in
 * the stack's record when the version is replaced. A version is good if it has succeeded, or if
 * nothing is known about it any longer. These functions are pure.
 */
#pragma once

#include "manager/rules/stack_state.h"
#include "model/swarm/version.h"

/* Returns whether a service's spec `has` gives the same tasks as `spec` in a stack's version. */
bool stack_service_has_tasks(const struct store *s, const struct service_spec *has,
			     const struct service_spec *spec);
/*
 * Finds the version of the service `spec` that the stack's version `v` deployed, or that a retry
 * made of it. Returns false if the service's history lacks it. `ret` borrows from the store.
 */
bool stack_service_version(const struct store *s, const char *stack, const struct stack_version *v,
			   const struct service_spec *spec, struct service_version *ret);

/*
 * Fills `ret`, which the caller frees with table_done(). `next` is the version that is about to
 * replace `v`, or NULL. A version that is not in the store stands for the services as they are.
 */
void stack_version_conclude(const struct store *s, const char *stack, const struct stack_version *v,
			    const struct stack_version *next, struct stack_conclusion *ret);
/* Returns only the result of a stored version. */
enum stack_version_result stack_version_result(const struct store *s, const char *stack,
					       const struct stack_version *v);
/*
 * Like stack_version_conclude(), and adds to the message what became of a rollback on failure.
 * Returns true while such a rollback is due or in progress.
 */
bool stack_version_describe(const struct store *s, const char *stack, const struct stack_version *v,
			    struct stack_conclusion *ret);
/* Like stack_version_conclude(), for a commit of a followed branch. */
void stack_commit_conclude(const struct store *s, const char *stack, const struct follow_outcome *o,
			   struct stack_conclusion *ret);

/* Returns whether a service has tasks that another client has deployed since the version `v`. */
bool stack_tasks_have_drifted(const struct store *s, const char *stack,
			      const struct stack_version *v);
/* Returns the last good version from `v` back, or NULL. `v` may be NULL. */
const struct stack_version *stack_good_version(const struct store *s, const char *stack,
					       const struct stack_version *v);
/* Returns the version that a rollback without a number returns to, or NULL. */
const struct stack_version *stack_rollback_target(const struct store *s, const char *stack);
