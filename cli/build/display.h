/*
 * The progress display of builds, in the two layouts of buildx.
 *
 * On a terminal, one line per step is redrawn in place. The plain layout numbers the steps and
 * prints all of their output. Text from the daemon is escaped. All functions are thread-safe.
 */
#pragma once

#include <stdio.h>

#include "model/buildkit/control.h"

enum display_mode { DISPLAY_PLAIN, DISPLAY_TTY, DISPLAY_QUIET };

#define DISPLAY_TICK_MS 100

/* Parses the value of --progress. NULL selects $BUILDKIT_PROGRESS, or else what suits `out`. */
int display_mode_parse(const char *text, FILE *out, enum display_mode *ret, struct err *e);

struct display *display_new(FILE *out, enum display_mode mode);
/* Shows a message of the build `name`, which may be NULL if there is only one. */
void display_update(struct display *d, const char *name, const struct bk_status *status);
/* Records a warning to print at the end. */
void display_warn(struct display *d, const char *text);
/* Advances the display. Call it every DISPLAY_TICK_MS. */
void display_tick(struct display *d);
/* Prints the final state, the last output of failed steps and the warnings, and frees `d`. */
void display_finish(struct display *d);

/* Prints the Dockerfile lines that an error refers to. `details` is a bk_error in base64. */
void display_source(FILE *out, const char *details);
