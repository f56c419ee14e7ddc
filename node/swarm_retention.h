/*
 * The leader's work on delayed retentions. It is idle in a swarm without a backup repository.
 */
#pragma once

struct manager;
struct swarm;
struct swarm_retention;

struct swarm_retention *swarm_retention_new(struct swarm *s, struct manager *m);
/* Call this when the store or the leader has changed. */
void swarm_retention_poke(struct swarm_retention *r);
/* Cancels its work. Call it before the manager is closed. */
void swarm_retention_free(struct swarm_retention *r);
