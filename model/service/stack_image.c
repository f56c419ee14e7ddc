/*
 * Images of a stack whose tags cannot be looked up. See stack_image.h.
 */
#include "model/service/stack_image.h"

#include <string.h>

#include "base/str.h"

#define STACK_IMAGE_LABEL "com.docker.stack.image"

bool stack_image_keeps_digest(const struct service_spec *old, const char *image)
{
	return str_same(strmap_get(&old->labels, STACK_IMAGE_LABEL), image) &&
	       old->task.container && strchr(str_or_empty(old->task.container->image), '@');
}
