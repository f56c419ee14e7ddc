/*
 * A service's tag becomes the digest that the registry has for it now, so that all of its tasks run
 * the same image, whenever and wherever they start.
 */
#pragma once

#include "cli/cli.h"
#include "model/swarm/service.h"

/*
 * Adds the digest to the task's image, and the image's platforms to its placement. No registry is
 * asked about an image that was loaded or made on the daemon's host. One that does not answer is a
 * warning, and the tag stays.
 */
void service_image_pin(struct cli *c, struct task_spec *task);
/* Gives the task the image of another, with its platforms. */
void service_image_copy(struct task_spec *task, const struct task_spec *from);
