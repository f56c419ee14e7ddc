/*
 * A shim and a network namespace that are prepared for the next container.
 *
 * While containers start in quick succession, the daemon keeps one spare of each, which it creates
 * in the background. They expire soon after the last start, so an idle daemon has none. A spare
 * serves one container and is never returned. Each is only a descriptor, so a crash leaves nothing
 * behind. Spares are an optimization: a start that finds none creates its own.
 */
#pragma once

struct engine;
struct spares;

struct spares *spares_new(struct engine *engine);
/* Releases the spares once the engine is closing. Call free() when it has become idle. */
void spares_close(struct spares *s);

/* Returns the channel of a spare shim (shim_spare.h), or -1. The caller owns it. */
int spares_take_shim(struct spares *s);
/* Returns a new network namespace whose loopback interface is up, or -1. The caller owns it. */
int spares_take_netns(struct spares *s);
/* Records a start, and replaces the missing spares if the previous start was recent. */
void spares_refill(struct spares *s);
