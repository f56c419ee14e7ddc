/*
 * Names of volume drivers.
 *
 * A driver is "local" or a plugin. Docker tags the plugins that it installs like images, so files
 * that were written for it may say "name:latest" for "name".
 */
#pragma once

#include <stdbool.h>

#define VOLUME_DRIVER_LOCAL "local"

/* Returns whether `driver`, which may be NULL or empty, names a plugin. */
bool volume_driver_is_plugin(const char *driver);
/* Returns whether two names mean the same driver. */
bool volume_driver_equal(const char *a, const char *b);
