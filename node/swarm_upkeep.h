/*
 * The leader's work on the backup repository. It is idle in a swarm without one.
 */
#pragma once

struct manager;
struct swarm;

/* Stops the upkeep of s->manager, and starts that of `m`. Both may be NULL. */
void swarm_upkeep_watch(struct swarm *s, struct manager *m);
/* Call this when the leader has changed. */
void swarm_upkeep_poke(struct swarm *s);
