/*
 * Demultiplexing container output.
 *
 * The Engine API sends output either as frames tagged stdout or stderr or, for a terminal, as one
 * raw stream. See "Stream format" under ContainerAttach in the API reference.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/err.h"

#define DEMUX_HEAD 8 /* size of a frame header in bytes */

struct demux {
	FILE *out;
	FILE *err;
	bool raw; /* terminal output, which has no frames */
	uint8_t head[DEMUX_HEAD];
	size_t head_len;
	uint32_t left;            /* bytes remaining in the current frame */
	char system[ERR_MSG_MAX]; /* error message from the daemon itself */
	size_t system_len;
	bool has_empty_frame; /* which ends the output of a forwarded connection or `service run` */
	bool input_read;      /* there was an empty frame of stdin */
};

/*
 * Writes the payload of the next `n` bytes to `out` or `err`. Returns 0, -EPROTO for an invalid
 * frame, -EPIPE if writing fails, or -ECONNABORTED with the daemon's message if it aborted the
 * stream.
 */
int demux_take(struct demux *d, const void *p, size_t n, struct err *e);
