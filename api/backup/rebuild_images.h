/*
 * The images of a rebuild that came from no registry.
 */
#pragma once

#include "api/backup/request.h"

/* Adds the images that the state needs to the report, each with its newest listed snapshot. */
void rebuild_images_describe(struct backup_request *b, const struct store *state);
/*
 * Loads those of the report's images that this host lacks. One that fails gets an error in the
 * report, and does not end the request.
 */
void rebuild_images_load(struct backup_request *b, backup_step *then);
