/*
 * Copies bytes between a local socket and a stream to another node, with backpressure.
 *
 * Each frame carries bytes, and an empty one ends its direction. A relay frees itself and closes
 * its socket when the stream closes.
 */
#pragma once

#include "base/stream/stream.h"

/* Relays the non-blocking `fd` over a new stream. It takes `fd`, even on failure. */
int relay_connect(struct stream_hub *hub, const struct stream_target *to, int fd, struct err *e);
/* Takes over an incoming stream. Returns the socket at which its bytes arrive, or -errno. */
int relay_accept(struct stream_hub *hub, struct stream *s, struct err *e);
