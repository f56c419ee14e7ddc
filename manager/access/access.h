/*
 * What a token that is limited to stacks may see and change.
 *
 * An object belongs to the stack that its label com.docker.stack.namespace names. Tasks and
 * templates belong to the stack of their service. These functions are pure, and allow everything
 * if the token is NULL or not scoped; the role of a route is checked before them.
 */
#pragma once

#include "manager/store/store.h"
#include "model/swarm/access.h"
#include "model/swarm/task.h"

/*
 * Returns whether the token may see the object: a node, an object of its own stacks, or one that a
 * grant shares with it. `o` may already have been deleted from `s`.
 */
bool access_sees(const struct access_token *t, const struct store *s, const struct object *o);
/*
 * Like store_resolve(), among the objects that the token sees. The error for any other object is
 * the same as if it did not exist.
 */
int access_resolve(const struct access_token *t, const struct store *s, enum object_kind kind,
		   const char *ref, const struct object **ret, struct err *e);
/*
 * Checks that the token may run a command in the task: it needs the grant "exec", and the task's
 * whole specification must be one that it could have deployed. Returns 0 or -EACCES.
 */
int access_exec_check(const struct access_token *t, const struct store *s, const struct task *task,
		      struct err *e);
