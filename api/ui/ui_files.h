/*
 * The files of the web UI, which cmake/embed_ui.cmake generates from ui/.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct ui_file {
	const char *name; /* relative to ui/ */
	const unsigned char *gzip;
	size_t gzip_len, len;
};

/* The list ends with a NULL name. */
extern const struct ui_file ui_files[];
/* A digest of all files. It is the directory in which index.html names the others. */
extern const char ui_version[];
/* Whether this build's terminal emulator creates style elements. */
extern const bool ui_needs_inline_styles;
