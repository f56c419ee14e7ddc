/*
 * The leader's work on delayed retentions. It is idle in a swarm without a backup repository.
 */
#pragma once

struct engine;
struct manager;
struct retention_delays;

struct retention_delays *retention_delays_start(struct manager *m, struct engine *engine);
void retention_delays_stop(struct retention_delays *r);
