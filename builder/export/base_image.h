/*
 * Resolving the images that a build starts from or copies from.
 *
 * An image that a build has to pull gets no name in the image store. It is an entry of the build
 * cache, where later builds find it and from where it is evicted like any other.
 */
#pragma once

#include "builder/common/job.h"

/*
 * Finds the image `ref`, which is a name, a digest reference or an ID, and pulls it if necessary.
 * `platform` may be NULL for the host's. An image for another platform causes a warning. Progress
 * goes to `vertex`, which the caller starts and ends.
 *
 * `*ret_name` is the full name, with the digest if one is known. The caller frees it and
 * `ret_config`.
 */
int base_image_resolve(const struct build_job *job, const char *ref, const char *platform,
		       struct build_vertex *vertex, struct image_config *ret_config,
		       struct build_state *ret_state, char **ret_name, struct err *e);
