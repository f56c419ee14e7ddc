/*
 * Releases what a run or a view of a container has held: its endpoints, its volumes and its
 * runtime directory, in that order.
 */
#pragma once

#include "agent/container/state/container_live.h"

/* Releases them and then calls `done`, never synchronously. */
void container_cleanup(struct container_live *l, void (*done)(void *arg), void *arg);
/* Queues container_cleanup() as an operation. */
void container_queue_cleanup(struct container_live *l);
