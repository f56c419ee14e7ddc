/*
 * The lines of a Dockerfile that a client prints with an error or a warning.
 */
#pragma once

#include "builder/common/progress.h"
#include "model/buildkit/common.h"

/*
 * Returns `text` with only `lines` and those around them. Earlier lines are left empty, so that the
 * numbers stay the same. Returns NULL if `text` is NULL, no lines apply, or the result would exceed
 * LIMIT_BUILDKIT_EXCERPT. The caller frees the result.
 */
char *excerpt_of(const char *text, struct build_lines lines);
/* Adds the excerpt, if there is one, to the details of an error. */
void excerpt_attach(const char *filename, const char *text, struct build_lines lines,
		    struct bk_error *error);
