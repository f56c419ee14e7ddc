/*
 * Encoding of the stream layer's own frames.
 *
 * A hello is the first frame in each direction. A bye says why a stream is closed or a peer is
 * rejected. This header is private to base/stream.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/frame.h"

#define FRAME_HELLO (FRAME_TYPE_STREAM + 0)
#define FRAME_BYE (FRAME_TYPE_STREAM + 1)

#define HELLO_MAX 1024 /* maximum frame size until the peer is accepted */

/*
 * Wire format: u32 magic, u16 lowest and u16 highest protocol version, u16 purpose, u16 zero, u64
 * features, u64 host, u64 boot. Older versions stop after the features. Trailing bytes from newer
 * versions are ignored.
 */
struct stream_hello {
	uint16_t version_min, version_max;
	uint16_t purpose;
	uint64_t features;
	uint64_t host, boot; /* see struct stream_machine */
};

struct frame *hello_write(const struct stream_hello *h);
/* Returns 0, or -EPROTO if the frame is not a hello. */
int hello_read(const struct frame_view *f, struct stream_hello *ret, struct err *e);
/*
 * Picks the highest common version. Returns -EPROTO, with a message for the peer, if there is none.
 */
int hello_agree(const struct stream_hello *ours, const struct stream_hello *theirs,
		uint16_t *ret_version, struct err *e);

/* Wire format: u32 positive errno, then a UTF-8 message of at most LIMIT_STREAM_REASON bytes. */
struct frame *bye_write(int code, const char *reason);
/* Fills `ret` with the peer's code and message, with control characters replaced. */
void bye_read(const struct frame_view *f, struct err *ret);
