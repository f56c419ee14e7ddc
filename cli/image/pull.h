/*
 * Pulling images, for `pull`, `run` and `create`.
 */
#pragma once

#include "cli/cli.h"

/* Pulls one tag or digest, by default "latest". Prints progress to `out` unless it is NULL. */
int image_pull(struct cli *c, const char *ref, const char *platform, FILE *out, struct err *e);
