/*
 * Preparing a project for `stack config`.
 *
 * The output must be valid input for shoal and, where possible, for docker.
 */
#pragma once

#include "cli/compose/project.h"

/*
 * Rewrites the project's tree for printing. Dollar signs are escaped as "$$", unless `raw` says
 * that variables were not interpolated. depends_on returns to its short form where that is
 * equivalent. Paths become absolute, so that the output can be used from any directory.
 */
void compose_present(struct compose_project *p, bool raw);
