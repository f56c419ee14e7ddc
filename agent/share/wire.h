/*
 * A STREAM_IMAGE for a thread that may block. The stream stays the loop's; frames cross in two
 * short queues, so that a slow disk slows the sender and a slow line the reading. Knows nothing of
 * what they mean. Used inside agent/share.
 */
#pragma once

#include "agent/share/share_impl.h"

struct wire;

/* For the one thread that owns the wire, without the share's lock. */

/* Frames may be sent at once. A node that cannot be reached shows in the next calls. */
struct wire *wire_dial(struct share *h, const struct share_source *to, struct cancel *cancel);
/* Both wait, for LIMIT_SHARE_STALL_MS at most. wire_send() takes the frame over. */
int wire_send(struct wire *w, struct frame *f, struct err *e);
int wire_receive(struct wire *w, struct frame **ret, struct err *e);
/* Drops what is not sent yet. The peer is told `why`, which may be NULL. */
void wire_close(struct wire *w, const struct err *why);

/* On the loop, with the lock held. */

/* `cancel` is said when the stream ends, and the fetcher woken: its thread may be waiting there. */
struct wire *wire_accept(struct share *h, struct stream *s, struct cancel *cancel);
/* Does what threads have asked for. Without a link, it ends all wires. */
void wires_serve(struct share *h);
/* Sends an empty frame of this type on each accepted wire that has room for it. */
void wires_nudge(struct share *h, uint16_t type);
