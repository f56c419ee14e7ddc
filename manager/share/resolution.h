/*
 * Resolves one tag for one platform: a state machine that asks nodes and chooses among their
 * responses. It has no clock, streams or store. docs/images.md lists the order of precedence.
 * Called by manager/session/pinning.c.
 */
#pragma once

#include "manager/store/idset.h"
#include "model/wire/share.h"

struct resolution;

struct resolution_ops {
	/* Adds the managers, or the workers, whose response is worth waiting for. */
	void (*nodes)(struct resolution *r, bool managers, struct idset *ret);
	/* Sends SHARE_SURVEY or SHARE_INSPECT. `node` NULL: to all nodes. `task` may be NULL. */
	void (*ask)(struct resolution *r, enum share_kind kind, const char *node, const char *task);
};

enum resolution_phase {
	RESOLUTION_NEW,
	RESOLUTION_TASK,
	RESOLUTION_MANAGERS,
	RESOLUTION_REGISTRY,
	RESOLUTION_WORKERS,
	RESOLUTION_DONE,
};

struct resolution {
	/* Input. resolution_done() frees all but `ops` and `leader`. */
	const struct resolution_ops *ops;
	const char *leader; /* its node ID */
	char *platform;
	struct image_pin *previous; /* what the tag was last resolved to, or NULL */
	char *task, *task_node;     /* a task that already runs without a pin, or NULL */
	struct idset waiting;       /* nodes with a task that needs the result; may grow */
	bool managers_only;  /* give up unless a manager has loaded the image; may be cleared */
	bool registry_first; /* the service does not share images */

	enum resolution_phase phase;
	struct image_pin *result; /* once done; NULL: nothing has the tag */

	/* Private. */
	struct idset surveyed, inspecting; /* nodes whose response is outstanding */
	uint64_t phase_ms, registry_ms, asked_ms;
	bool delegated; /* no further node is asked to query the registry */
	bool registry_busy;
	struct image_pin *best;
	int64_t best_created_ns;
	bool best_on_manager;
};

void resolution_done(struct resolution *r);
/* Takes a SHARE_FOUND. `manager`: it comes from one. Call resolution_step() afterwards. */
void resolution_report(struct resolution *r, const struct share_report *found, bool manager);
/* Sends due requests and handles timeouts. Call it a few times a second until it returns true. */
bool resolution_step(struct resolution *r, uint64_t now_ms);
/* Returns whether the result is another image than the previous one. */
bool resolution_moved(const struct resolution *r);
