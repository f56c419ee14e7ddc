/*
 * What the parsers of build options share.
 */
#pragma once

#include "cli/build/spec.h"

/* Parses "type=TYPE,KEY=VALUE,...". `ret` must be freed even after a failure. */
int build_target_parse(const char *text, struct bk_target *ret, struct err *e);
