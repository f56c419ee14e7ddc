/*
 * On-disk spool for stalled clients.
 *
 * Output for a client that has stopped reading is written to disk, so that it blocks neither the
 * program nor its log. Each spool holds frames (shim_proto.h) in an unnamed file in the log's
 * directory.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/buf.h"

struct spool {
	int fd;         /* -1: none */
	off_t from, to; /* the range that has not been sent */
	off_t freed;    /* leading bytes whose disk space has been released */
};

#define SPOOL_INIT ((struct spool){.fd = -1})

/* Creates the spool in the directory that contains the file `log`. */
int spool_open(struct spool *s, const char *log);
void spool_close(struct spool *s);
/* Appends one frame. */
int spool_put(struct spool *s, uint16_t type, const void *body, size_t n);
/* Moves a batch of whole frames to `out`, and closes the spool once it is empty. */
int spool_take(struct spool *s, struct buf *out);
/* Returns true if the spool holds unsent frames. */
bool spool_has_data(const struct spool *s);
/* Returns true if the spool holds LIMIT_SHIM_SPOOL bytes or more. */
bool spool_is_full(const struct spool *s);
