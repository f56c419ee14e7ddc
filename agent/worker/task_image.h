/*
 * The image of a task on this host: there already, or pulled from other nodes or its registry.
 * Called by runner_engine.c, on the loop thread.
 */
#pragma once

#include "agent/engine/engine.h"
#include "model/service.h"

struct task_image;

struct task_image_ops {
	/* While it is pulled: how far that is, as a sentence for `service ps`, now and then. */
	void (*said)(void *arg, const char *text);
	/* Once, never from within the call that asks: 0, or why the host cannot have the image. */
	void (*done)(void *arg, int status, const struct err *e);
};

struct task_image *task_image_need(struct engine *e, const struct container_spec *spec,
				   const struct task_image_ops *ops, void *arg);
/* Nobody wants it any more: done() comes soon, with -ECANCELED unless it was there just then. */
void task_image_give_up(struct task_image *i);
