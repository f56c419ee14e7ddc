/*
 * Starting the controllers while the store keeps changing.
 *
 * Deriving the controllers' state from a million tasks takes seconds, and needs a store that does
 * not change. A catch-up therefore derives it from a fork, and queues the batches that the store
 * applies meanwhile in a backlog. It then applies each of those to the fork and delivers its
 * events. The controllers see the same events and states as if they had been ready at the start.
 *
 * No controller may step or get other events until the catch-up is complete.
 */
#pragma once

#include "manager/controller/controller.h"

struct catchup;

/* Starts a catch-up. The array and the store must outlive it. Do not call it from a store watch. */
struct catchup *catchup_new(struct controller *const *controllers, size_t n, struct store *s);
/* Accepts NULL. After an incomplete catch-up, the controllers can only be derived again or freed.
 */
void catchup_free(struct catchup *c);
/* Derives one slice or replays one batch. Returns false once the controllers match the store. */
bool catchup_advance(struct catchup *c);
/* Returns whether the backlog has reached LIMIT_CATCHUP_CHANGES, so that writes must wait. */
bool catchup_is_full(const struct catchup *c);
