/*
 * The leader's polls of followed git branches. Without a followed stack it has no timer.
 */
#pragma once

struct control_answer;
struct control_request;
struct manager;
struct swarm;

/* Stops the poller of s->manager, and starts that of `m`. Both may be NULL. */
void stack_poller_watch(struct swarm *s, struct manager *m);
/* Call this when the leader has changed. */
void stack_poller_poke(struct swarm *s);
/* Serves CONTROL_FOLLOW_POLL. `arg` is the swarm. */
void stack_poller_serve(void *arg, const struct control_request *r, struct control_answer *ret);
