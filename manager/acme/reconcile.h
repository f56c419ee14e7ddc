/*
 * Keeps a certificate for each host of a route.
 *
 * A reconciler exists on the leader while the proxy is enabled, for one version of its settings. It
 * works in steps, each of which proposes one batch, and may be freed at any time: all that a
 * successor needs is in the store.
 */
#pragma once

#include "base/http/http_fetch.h"
#include "manager/store/store.h"
#include "manager/world/world.h"
#include "model/value/clock_mark.h"

struct reconciler;

struct reconciler_config {
	const struct store *store;
	const struct world *world;          /* only for randomness */
	const struct http_fetcher *fetcher; /* NULL disables orders */
	const struct dns_updater *updater;
	void *fetcher_arg; /* also for the updater */
	int64_t (*now_ns)(void *arg);
	struct clock_mark (*mark)(void *arg, int64_t now_ns);
	void (*wake)(void *arg); /* requests a step */
	void *arg;
};

struct reconciler *reconciler_new(const struct reconciler_config *config);
/* Aborts all requests. Accepts NULL. */
void reconciler_free(struct reconciler *r);
/* Call this for each change of the store. */
void reconciler_changed(struct reconciler *r, const struct object *old, const struct object *cur);
/*
 * Does a bounded amount of work, and returns when the next step is due, or INT64_MAX. The changes
 * that it appends to the empty `out` must be applied before the next step.
 */
int64_t reconciler_step(struct reconciler *r, struct changes *out);
