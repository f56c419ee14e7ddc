/*
 * Provides a task's image on this host. For a tag it first gets the pin (model/value/image_pin.h), from
 * the template or from the managers. An image that is missing is pulled from other nodes or from
 * its registry. Called by runner_engine.c, on the loop thread.
 */
#pragma once

#include "agent/engine/engine.h"
#include "agent/worker/task_container.h"

struct task_image;

struct task_image_ops {
	/* While it is pulled: how far that is, as a sentence for `service ps`, now and then. */
	void (*said)(void *arg, const char *text);
	/*
	 * Called once, never from within task_image_need(). On success `id` is the image's ID.
	 * -EAGAIN: the managers have not resolved the tag yet.
	 */
	void (*done)(void *arg, int status, const char *id, const struct err *e);
};

/* Copies what it needs. The template must name an image. */
struct task_image *task_image_need(struct engine *e, const struct task *t,
				   const struct template *tpl, const struct task_node *node,
				   const struct task_image_ops *ops, void *arg);
/* Nobody wants it any more: done() comes soon, with -ECANCELED unless it was there just then. */
void task_image_give_up(struct task_image *i);
