/*
 * Options that Shoal cannot honour, but that are no reason to fail a build.
 *
 * A cache only saves time, so an unsupported type or attribute is dropped with a warning. The
 * warnings never quote the value of an unknown attribute, which may be a token.
 */
#pragma once

#include "builder/common/request.h"
#include "runtime/registry/registry.h"

enum relax_direction { RELAX_IMPORTS, RELAX_EXPORTS };

/*
 * Removes the unsupported caches and attributes, and appends a warning for each. Invalid values
 * stay, and fail the build later. A local cache gets the attribute "ref" (see local_cache.h).
 */
void relax_caches(struct build_targets *caches, enum relax_direction direction,
		  struct strs *warnings);
/* Appends a warning for each registry.insecure=true that the daemon's settings do not match. */
void relax_insecure(struct registry *registry, const struct build_targets *targets,
		    struct strs *warnings);
