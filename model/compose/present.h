/*
 * Presenting Compose files: a project for `stack config`, and the daemon's generated sources.
 *
 * The output must be valid input for shoal and, where possible, for docker.
 */
#pragma once

#include "model/compose/stack.h"

/*
 * Rewrites the project's tree for printing, so that the output can be used from any directory.
 * Paths become absolute, and depends_on returns to its short form where that is equivalent. `stack`
 * is the project's translation, or NULL if variables were not interpolated. With it, each service
 * gets its resolved environment, and dollar signs are escaped as "$$".
 */
void compose_present(struct compose_project *p, const struct stack *stack);
/* Appends a JSON object as a Compose file, with "$$" for dollar signs. Returns 0 or -EMSGSIZE. */
int compose_present_json(json_t *document, struct buf *ret);
