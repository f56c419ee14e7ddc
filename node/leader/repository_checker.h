/*
 * The leader's scheduled checks of the backup repository. It is idle in a swarm without one.
 */
#pragma once

struct engine;
struct manager;
struct repository_checker;
struct repository_maintenance;

/* `maintenance` must outlive the checker. */
struct repository_checker *repository_checker_start(struct manager *m, struct engine *engine,
						    struct repository_maintenance *maintenance);
void repository_checker_stop(struct repository_checker *c);
