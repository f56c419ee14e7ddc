/*
 * What is prepared for the next containers: a process that forks their shims, and a network
 * namespace.
 *
 * While containers start in quick succession, the daemon keeps one spare of each, which it creates
 * in the background. They expire soon after the last start, so an idle daemon has none. A namespace
 * serves one container and is never returned. Each spare is only a descriptor, so a crash leaves
 * nothing behind. Spares are an optimization: a start that finds none creates its own.
 */
#pragma once

struct engine;
struct spares;

struct spares *spares_new(struct engine *engine);
/* Releases the spares once the engine is closing. Call free() when it has become idle. */
void spares_close(struct spares *s);

/* Returns a copy of the socket of the spare shim (shim_spare.h), or -1. The caller owns it. */
int spares_take_shim(struct spares *s);
/* Returns a new network namespace whose loopback interface is up, or -1. The caller owns it. */
int spares_take_netns(struct spares *s);
/*
 * Records that a start has begun, and creates the spare shim if another one has begun recently.
 * That job would otherwise wait behind the first steps of all containers that start at once.
 */
void spares_expect(struct spares *s);
/* Records a start, and replaces the missing spares if the previous start was recent. */
void spares_refill(struct spares *s);
