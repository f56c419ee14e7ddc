/*
 * The leader's polls of followed git branches. Without a followed stack it has no timer.
 */
#pragma once

struct control_answer;
struct control_request;
struct engine;
struct manager;
struct stack_poller;

struct stack_poller *stack_poller_start(struct manager *m, struct engine *engine);
void stack_poller_stop(struct stack_poller *p);
/* Serves CONTROL_FOLLOW_POLL. */
void stack_poller_serve(struct stack_poller *p, const struct control_request *r,
			struct control_answer *ret);
