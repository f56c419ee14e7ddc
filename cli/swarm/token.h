/*
 * What the commands for tokens share.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"

/* Parses "never", a number of days such as "90d", or a Go duration. The result 0 means never. */
int token_lifetime_parse(const char *text, int64_t *ret, struct err *e);
