/*
 * Pinning a service's image to a digest.
 *
 * The tag is resolved in the registry when the spec is sent, so that all tasks run the same image,
 * whenever and wherever they start.
 */
#pragma once

#include "cli/cli.h"
#include "model/swarm/service.h"

/*
 * Adds the digest to the task's image and the image's platforms to its placement. Skips an image
 * that was loaded or created on the daemon's host. If the registry lookup fails, prints a warning
 * and keeps the tag.
 */
void service_image_pin(struct cli *c, struct task_spec *task);
/* Pins like service_image_pin(), but returns the error of a lookup instead of printing it. */
int service_image_pin_strictly(struct cli *c, struct task_spec *task, struct err *e);
/* Copies the image and its platforms from another task spec. */
void service_image_copy(struct task_spec *task, const struct task_spec *from);
/* Checks that the daemon's host or the registry has the image. Returns the registry's error. */
int service_image_find(struct cli *c, const char *image, struct err *e);
