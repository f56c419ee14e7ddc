/*
 * A blocking interface to a STREAM_IMAGE.
 *
 * The stream stays on the event loop, and a thread exchanges opaque frames with it through two
 * short queues. They provide backpressure: a slow disk slows the sender, and a slow network slows
 * the reads from disk.
 */
#pragma once

#include "agent/share/share_impl.h"

struct wire;

/* ---- On the thread that owns the wire, without the share's lock ---- */

/* Starts connecting. Frames may be sent immediately; later calls report a connection failure. */
struct wire *wire_dial(struct share *h, const struct share_source *to, struct cancel *cancel);
/* Both block for at most LIMIT_SHARE_STALL_MS. wire_send() takes ownership of the frame. */
int wire_send(struct wire *w, struct frame *f, struct err *e);
int wire_receive(struct wire *w, struct frame **ret, struct err *e);
/* Closes the wire and drops unsent frames. `why` is sent to the peer, and may be NULL. */
void wire_close(struct wire *w, const struct err *why);

/* ---- On the event loop, with the lock held ---- */

/*
 * Wraps an incoming stream. When it ends, `cancel` is signalled and the fetcher is woken, because
 * the wire's thread may be waiting there.
 */
struct wire *wire_accept(struct share *h, struct stream *s, struct cancel *cancel);
/* Carries out the threads' requests. While detached from the swarm, it ends all wires. */
void wires_serve(struct share *h);
/* Sends an empty frame of this type on each accepted wire that is writable. */
void wires_nudge(struct share *h, uint16_t type);
