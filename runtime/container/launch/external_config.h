/*
 * The settings of an external OCI runtime, which shim.json carries. See external.h.
 */
#pragma once

#include "runtime/container/spec/spec.h"

struct external {
	struct spec_strs command; /* the runtime's absolute path and its global options */
	char *container;          /* the container's runtime directory, whose name is its ID */
};
