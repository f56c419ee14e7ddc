/*
 * Frontends: the programs that turn a build definition into steps. Shoal has only its built-in one.
 */
#pragma once

#include "base/err.h"

/*
 * Checks the value of a syntax directive or of BUILDKIT_SYNTAX. Any version of docker/dockerfile
 * selects the built-in frontend. Returns -ENOSYS for other images.
 */
int bk_frontend_check(const char *image, struct err *e);
