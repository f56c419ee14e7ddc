/*
 * The leader's work on the backup repository. It is idle in a swarm without one.
 */
#pragma once

struct engine;
struct manager;
struct repository_maintenance;

struct repository_maintenance *repository_maintenance_start(struct manager *m,
							    struct engine *engine);
void repository_maintenance_stop(struct repository_maintenance *mt);
