/*
 * Frames: the messages on a stream between nodes.
 *
 * A frame is an 8-byte little-endian header (u32 payload length, u16 type, u16 flags, which must be
 * 0) followed by the payload. This module is independent of sockets and TLS, so the simulation's
 * transport carries the same frames.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

#define FRAME_HEADER 8

/*
 * Each stream purpose defines its own types below FRAME_TYPE_STREAM. Higher types are reserved for
 * the stream layer and are never delivered to a receiver.
 */
#define FRAME_TYPE_STREAM 0xff00

/*
 * An outgoing frame, which may be sent on any number of streams. The payload must not change after
 * the first send. The reference count is atomic, so pool threads may build frames.
 */
struct frame {
	int refs;
	uint32_t len; /* payload bytes */
	uint16_t type;
	uint8_t *payload;
	uint8_t header[FRAME_HEADER];
};

#define auto_frame CLEANUP(frame_unref_at) struct frame

/* Returns a frame with `len` payload bytes to fill in, or NULL if `len` exceeds LIMIT_FRAME. */
struct frame *frame_new(uint16_t type, size_t len);
/* Like frame_new(), with a copy of `p` as the payload. */
struct frame *frame_copy(uint16_t type, const void *p, size_t len);
/*
 * Moves the buffer's contents into a new frame without copying. Returns NULL and leaves the buffer
 * unchanged if it has overflowed or holds more than LIMIT_FRAME bytes.
 */
struct frame *frame_take(uint16_t type, struct buf *b);
struct frame *frame_ref(struct frame *f);
void frame_unref(struct frame *f);
void frame_unref_at(struct frame **f);

/* A received frame. `payload` is unaligned and valid until the next call on the reader. */
struct frame_view {
	uint16_t type;
	uint32_t len;
	const uint8_t *payload;
};

/*
 * Splits a byte stream into frames. Complete frames are not copied, and a partial frame is buffered
 * until the rest arrives. The buffer never exceeds the maximum frame size by more than a fixed
 * margin, and a large one is released between frames.
 */
struct frame_reader {
	const uint8_t *at; /* unread input */
	size_t left;
	struct buf part;  /* an incomplete frame */
	size_t part_used; /* bytes of `part` that were already returned */
	uint32_t max;     /* maximum payload size */
};

void frame_reader_init(struct frame_reader *r, uint32_t max_payload);
void frame_reader_done(struct frame_reader *r);
/*
 * Supplies input. It must stay valid until frame_reader_next() returns 0 or frame_reader_keep() is
 * called.
 */
void frame_reader_give(struct frame_reader *r, const void *p, size_t n);
/*
 * Returns 1 and the next frame, 0 if more input is needed, -EMSGSIZE if the frame is too large, or
 * -EPROTO if its flags are not 0. The reader is unusable after an error.
 */
int frame_reader_next(struct frame_reader *r, struct frame_view *ret);
/* Copies the unread input, so that the caller can reuse its memory while reading is paused. */
int frame_reader_keep(struct frame_reader *r);

/* Little-endian loads and stores without alignment requirements. */
static inline uint16_t le16_get(const uint8_t *p)
{
	return (uint16_t)(p[0] | p[1] << 8);
}

static inline uint32_t le32_get(const uint8_t *p)
{
	return (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}

static inline uint64_t le64_get(const uint8_t *p)
{
	return (uint64_t)le32_get(p) | (uint64_t)le32_get(p + 4) << 32;
}

static inline void le16_put(uint8_t *p, uint16_t v)
{
	p[0] = (uint8_t)v;
	p[1] = (uint8_t)(v >> 8);
}

static inline void le32_put(uint8_t *p, uint32_t v)
{
	le16_put(p, (uint16_t)v);
	le16_put(p + 2, (uint16_t)(v >> 16));
}

static inline void le64_put(uint8_t *p, uint64_t v)
{
	le32_put(p, (uint32_t)v);
	le32_put(p + 4, (uint32_t)(v >> 32));
}
