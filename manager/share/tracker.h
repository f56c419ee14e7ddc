/*
 * Who takes an image from whom (model/wire/share.h): turns nodes' reports into orders. Lives in the
 * leader's memory. Has no clock, no streams and no store, and believes that whoever wants an image
 * may have it. Called by manager/session/sharing.c.
 */
#pragma once

#include "manager/store/idset.h"
#include "model/wire/share.h"

struct tracker;

struct tracker_config {
	void *arg;
	/* Adds the nodes whose answer to a LOOK is worth waiting for. */
	void (*nodes)(void *arg, struct idset *ret);
	bool (*is_up)(void *arg, const char *node);
	/* Must not call the tracker. */
	void (*order)(void *arg, const struct share_order *o);
};

struct tracker *tracker_new(const struct tracker_config *config);
void tracker_free(struct tracker *t); /* NULL is allowed */

/* `manager`: it comes from one. tracker_step() is due after it. */
void tracker_report(struct tracker *t, const struct share_report *r, bool manager, uint64_t now_ms);
/* Decides what can be decided. Returns when it is due again; UINT64_MAX: after the next report. */
uint64_t tracker_step(struct tracker *t, uint64_t now_ms);
