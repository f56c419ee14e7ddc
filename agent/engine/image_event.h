/*
 * Docker-compatible image events, for code that creates or removes images.
 */
#pragma once

#include "agent/engine/engine.h"

/* Emits one event. `name` may be NULL. */
void image_event(struct engine *e, const char *action, const char *id, const char *name);
/* Emits the "untag" and "delete" events for a removal. */
void image_event_removed(struct engine *e, const struct image_removed *r);
/* Emits a "tag" event for the image, unless `name` is NULL. */
void image_event_named(struct engine *e, const char *id, const char *name);
/*
 * Shortens "docker.io/library/busybox" to "busybox:latest". The caller frees the result. Returns
 * NULL if `name` is NULL or invalid.
 */
char *image_name_shown(const char *name);
