/*
 * The task that creates a layer's files in shoal-unpack. layer.c is the daemon's side.
 */
#pragma once

#include "runtime/image/unpack/task.h"

struct layer_extract_params {
	uint64_t max_members;
	bool holes;        /* write runs of zeros as holes */
	bool report_files; /* the daemon writes a recipe */
};

enum layer_report {
	LAYER_REPORT_FILE,      /* the `size` bytes at `offset` of the tar are the file `name` */
	LAYER_REPORT_OPAQUE,    /* mark the directory `name`, which needs CAP_SYS_ADMIN */
	LAYER_REPORT_WHITEOUTS, /* the layer has whiteouts */
	LAYER_REPORT_REPLACED,  /* a member has overwritten an earlier one */
	LAYER_REPORT_SIZE,      /* all files together have `size` bytes */
};

extern const struct unpack_task layer_extract_task;
