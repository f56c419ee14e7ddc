/*
 * What pulls and pushes have in common: a thread of their own, a look at them ten times a second,
 * and an event for each image. Used inside agent/image, on the loop thread.
 */
#pragma once

#include "agent/engine/job.h"

struct engine;
struct transfer;

struct transfer_class {
	const char *action;                            /* of its events */
	int (*run)(struct transfer *t, struct err *e); /* on the thread */
	void (*cancel)(struct transfer *t);
	void (*look)(struct transfer *t);
	/* After a last look. It is in no list any more. */
	void (*ended)(struct transfer *t, int status, struct err *e);
	void (*destroy)(struct transfer *t);
};

/* Those of one kind that are under way. */
struct transfers {
	struct engine *engine;
	struct transfer *first;
	unsigned n;
};

struct transfer {
	const struct transfer_class *kind;
	struct transfers *all;
	struct transfer *next;
	struct job job;
	uv_timer_t timer;
};

/* Whether another may start: 0, -EAGAIN or -ESHUTDOWN. */
int transfers_admit(const struct transfers *all, const struct transfer_class *kind, struct err *e);
/* It holds the engine until it is destroyed. */
void transfer_start(struct transfers *all, const struct transfer_class *kind, struct transfer *t);
void transfers_cancel(struct transfers *all);
/* `name` ends with `tag`, which may be a digest. */
void transfer_event(const struct transfer *t, const char *name, const char *tag);
