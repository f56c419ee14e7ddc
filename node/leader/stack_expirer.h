/*
 * Removing the stacks that have expired.
 *
 * The leader sends a removal that is valid only for the record that it has read. The lifetime is
 * measured in uptime, so a step of the clocks does not change the time that is left.
 */
#pragma once

struct manager;
struct stack_expirer;

struct stack_expirer *stack_expirer_start(struct manager *m);
void stack_expirer_stop(struct stack_expirer *x);
