/*
 * Delaying the starts of `docker compose up` until it has subscribed to events.
 *
 * Compose attaches to its containers, and then sends GET /events and the starts concurrently. It
 * waits forever for a container that exits before the subscription, which takes only milliseconds.
 * Replaying events instead would be unsafe: an exit of the previous run would end the command.
 */
#pragma once

#include "agent/engine/engine.h"
#include "api/router.h"

/* A client of GET /events. Its members are private. */
struct compose_subscriber {
	const struct filters *filters;
	struct compose_subscriber *prev, *next;
};

/* Registers a client that now receives events. The filters must be valid until its removal. */
void compose_subscriber_add(struct compose_subscriber *s, const struct filters *filters);
void compose_subscriber_remove(struct compose_subscriber *s);

/*
 * Returns false if the request may start `c` now. Otherwise `resume` is called from the loop once
 * the project has a subscriber, or after LIMIT_COMPOSE_SUBSCRIBE_MS; `c` may be gone by then. If
 * the client disconnects first, the request fails instead.
 */
bool compose_wait(struct api_req *r, const struct container *c, void (*resume)(struct api_req *r));
