/*
 * Helpers shared by the image commands and `system df`.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "cli/views.h"

/*
 * Converts a platform such as "linux/arm64/v8" to the JSON object that the API expects and appends
 * it as the query parameter "platform". Does nothing if `text` is NULL or empty.
 */
void platform_add(struct buf *path, const char *text);
/* Fills a row of `images`. `ref` is the name to show, or "<none>". `whole` disables truncation. */
void image_row(json_t *row, const struct image_view *v, const char *ref, bool whole);
