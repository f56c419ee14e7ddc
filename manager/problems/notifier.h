/*
 * Sends problems to the webhook as they open and close.
 *
 * The leader sends the swarm's problems, and every manager its own loss of the quorum. One message
 * is in flight at a time. Without a webhook, no timer runs.
 */
#pragma once

#include "base/table/table.h"

struct manager;
struct notifier;

/* Receives the HTTP status, or a negative errno and a message that does not contain the URL. */
typedef void (*webhook_posted)(void *arg, int status, const struct err *e);

struct webhook_transport {
	/*
	 * Posts JSON with one more header line, and copies its arguments. Calls `done` later, from
	 * the event loop. Returns a handle that is valid until then.
	 */
	void *(*post)(void *arg, const struct bytes *url, const char *header, const char *json,
		      long timeout_ms, webhook_posted done, void *done_arg);
	/* Aborts a request and suppresses its `done`. */
	void (*cancel)(void *handle);
};

struct notifier *notifier_new(struct manager *m, const struct webhook_transport *t, void *arg);
/* Accepts NULL. */
void notifier_free(struct notifier *n);
