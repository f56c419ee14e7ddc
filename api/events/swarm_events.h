/*
 * Publishes changes to the swarm's store as engine events.
 *
 * Changes to services, nodes, networks, secrets and configs become events with the scope "swarm".
 */
#pragma once

struct engine;
struct manager;
struct store;

struct swarm_events;
/* Starts watching the store. Events begin once `m` is up to date, or at once if it is NULL. */
struct swarm_events *swarm_events_attach(struct engine *engine, struct store *store,
					 struct manager *m);
/* Stops watching and frees `s`, which may be NULL. Call it before the store is freed. */
void swarm_events_detach(struct swarm_events *s);
