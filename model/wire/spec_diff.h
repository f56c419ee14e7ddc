/*
 * The difference between two specifications of a service, in the Engine API's field names.
 */
#pragma once

#include "model/wire/plan.h"

/* The prefix of the fields that stand for one environment variable each. */
#define SPEC_DIFF_ENV "TaskTemplate.ContainerSpec.Env."

/* Appends one change for each field that differs. */
void spec_diff(const struct service_spec *from, const struct service_spec *to,
	       struct plan_changes *ret);
/* Appends the field "ImageID" if both are pinned, and to different images. */
void spec_diff_pins(const struct image_pins *from, const struct image_pins *to,
		    struct plan_changes *ret);
/* Returns a field's path without "TaskTemplate." and "ContainerSpec.". */
const char *spec_diff_short(const char *field);
