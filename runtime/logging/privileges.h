/*
 * Giving up root. See README.md for who does it and when.
 */
#pragma once

#include "base/err.h"

/* Becomes the user nobody, without capabilities. Open all private files first. */
int log_privileges_drop(struct err *e);
