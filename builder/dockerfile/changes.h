/*
 * Applying Dockerfile instructions to an image configuration.
 *
 * This implements the --change option of import and commit. The supported instructions are CMD,
 * ENTRYPOINT, ENV, EXPOSE, HEALTHCHECK, LABEL, ONBUILD, STOPSIGNAL, USER, VOLUME and WORKDIR.
 *
 * For compatibility with earlier releases, a change may use forms that a Dockerfile may not:
 *
 *	CMD [ 1 ]		an array with other items than strings is not the JSON form
 *	LABEL --a=b		only HEALTHCHECK has flags
 *	ENV "a=b c" d=${e:-f g}	quotes around a whole pair, and blanks inside a reference
 *	VOLUME ["/it's"]	a path that cannot be expanded is taken as it is
 *	HEALTHCHECK		the last of repeated flags applies, and a duration may be below 1ms
 */
#pragma once

#include "runtime/image/format/config.h"

/*
 * Applies the changes in order; each may have several lines. Returns 0, -EINVAL, or -EMSGSIZE if
 * they expand beyond the size limit of a configuration. `run` may be partly changed on failure.
 */
int image_changes_apply(const struct strs *changes, struct image_run *run, struct err *e);
/* Validates the changes without an image. This is fast enough to call on the event loop. */
int image_changes_check(const struct strs *changes, struct err *e);
