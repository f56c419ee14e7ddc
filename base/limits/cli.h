/*
 * Limits of the command line.
 */
#pragma once

/* Progress lines that `shoal` prints per service when its output is not a terminal. */
#define LIMIT_PROGRESS_LINES 1000u
