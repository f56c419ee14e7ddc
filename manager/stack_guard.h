/*
 * Rolling back the stacks whose deployment asked for that and has failed.
 *
 * Such a deployment stores its caller in the stack's record, as the guard. The leader polls the
 * guarded stacks. After a failure it sends a rollback as that caller, which replaces the guard with
 * a new version. After any other result, or if the rollback is refused, it removes the guard.
 *
 * Its watch of the records also drives the expirer (stack_expirer.h).
 */
#pragma once

struct manager;
struct stack_guard;

struct stack_guard *stack_guard_new(struct manager *m);
void stack_guard_free(struct stack_guard *g);
/* Finds the guarded stacks again. Call it when this manager gains or loses leadership. */
void stack_guard_restart(struct stack_guard *g);
