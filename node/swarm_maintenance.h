/*
 * The leader's work on the backup repository. It is idle in a swarm without one.
 */
#pragma once

struct manager;
struct swarm;

/* Stops the maintenance for s->manager, and starts it for `m`. Both may be NULL. */
void swarm_maintenance_watch(struct swarm *s, struct manager *m);
/* Call this when the leader has changed. */
void swarm_maintenance_poke(struct swarm *s);
