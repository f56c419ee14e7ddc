/*
 * Which image pins (model/value/image_pin.h) a template gets when its service changes.
 *
 * Two task specifications are *compatible* if they differ only in placement and registry
 * credentials. Such a change keeps running tasks, so compatible templates have the same pins. Any
 * other change starts without pins, and the tag is resolved again. Pure.
 */
#pragma once

#include "manager/store/store.h"

bool task_specs_compatible(const struct task_spec *a, const struct task_spec *b);

/* Copies the pins of the service's current template into `ret`, which is empty, for a rollback. */
void service_images_save(const struct store *view, const struct service *s, struct image_pins *ret);
/*
 * Gives a new template the pins of a compatible one. Without one it gets `saved`, if that is not
 * NULL and belongs to its specification.
 */
void template_images_inherit(const struct store *view, struct template *t,
			     const struct image_pins *saved);

/* Returns an image revision that the service has never had. */
uint64_t service_image_revision_next(const struct store *view, const struct service *s);
/* Sets the image revision of a specification with which a user updates `s`. */
void service_image_revision_set(const struct store *view, const struct service *s,
				struct task_spec *spec);

/* Adds the names and IDs of the images that services run or can roll back to. */
void service_images_in_use(const struct store *view, struct strmap *ret);
