/*
 * The tracker, which coordinates image transfers between nodes (model/wire/share.h).
 *
 * It turns the nodes' reports into orders, and lives only in the leader's memory. It uses no clock,
 * streams or store, and assumes that a node is authorised for any image that it requests.
 * manager/session/sharing.c drives it.
 */
#pragma once

#include "manager/store/idset.h"
#include "model/wire/share.h"

struct tracker;

struct tracker_config {
	void *arg;
	/* Adds the nodes whose responses to SHARE_LOOKUP should be awaited. */
	void (*nodes)(void *arg, struct idset *ret);
	bool (*is_up)(void *arg, const char *node);
	/* Sends an order. Must not call back into the tracker. */
	void (*order)(void *arg, const struct share_order *o);
};

struct tracker *tracker_new(const struct tracker_config *config);
void tracker_free(struct tracker *t); /* accepts NULL */

/* Handles a report, from a manager if `manager` is set. Call tracker_step() afterwards. */
void tracker_report(struct tracker *t, const struct share_report *r, bool manager, uint64_t now_ms);
/* Makes pending decisions. Returns when to call it again, or UINT64_MAX to wait for a report. */
uint64_t tracker_step(struct tracker *t, uint64_t now_ms);
