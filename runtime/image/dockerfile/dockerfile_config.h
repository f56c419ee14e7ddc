/*
 * Changes to how an image is run, in the words of a Dockerfile, as import and commit take them:
 * CMD, ENTRYPOINT, ENV, EXPOSE, HEALTHCHECK, LABEL, ONBUILD, STOPSIGNAL, USER, VOLUME and WORKDIR.
 * Pure: knows no store.
 */
#pragma once

#include "runtime/image/format/config.h"

/*
 * Applies them in their order; a text may have several lines. -EINVAL with what is wrong, -EMSGSIZE
 * when they become longer than a configuration may be.
 */
int image_changes_apply(const struct strs *changes, struct image_run *run, struct err *e);
/* The same for changes to an image that is not known yet. So quick that a loop may ask. */
int image_changes_check(const struct strs *changes, struct err *e);
