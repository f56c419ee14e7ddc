/*
 * Rolling back the stacks whose deployment asked for that and has failed.
 *
 * Such a deployment stores its caller in the stack's record, as the guard. The leader polls the
 * guarded stacks. After a failure it sends a rollback as that caller, which replaces the guard with
 * a new version. After any other result, or if the rollback is refused, it removes the guard.
 */
#pragma once

struct manager;
struct stack_guard;

struct stack_guard *stack_guard_start(struct manager *m);
void stack_guard_stop(struct stack_guard *g);
