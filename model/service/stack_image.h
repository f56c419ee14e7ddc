/*
 * What a deployment of a stack does with an image whose tag cannot be looked up.
 *
 * The managers resolve a bare tag themselves. A service that has a digest for the same tag would
 * keep it instead, so the deployment is refused.
 */
#pragma once

#include "model/swarm/service.h"

/* Returns whether the existing service keeps its digest if it is deployed with this bare tag. */
bool stack_image_keeps_digest(const struct service_spec *old, const char *image);

/* The refusal. Its arguments are the image, the service, the client's option and the cause. */
#define STACK_IMAGE_UNCHECKED                                                                     \
	"cannot check whether %.150s has a new image, so service %.100s would keep its old one; " \
	"try "                                                                                    \
	"again, or accept that with %s: %s"
