/*
 * A row of `ps`, which `system df` also prints.
 */
#pragma once

#include <jansson.h>

#include "cli/views.h"

/* Fills `row` from a container. `whole` disables truncation. */
void container_row(json_t *row, const struct container_view *v, bool whole, int64_t now_ns);
