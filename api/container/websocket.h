/*
 * The server's side of the WebSocket protocol (RFC 6455), as a byte stream.
 *
 * Attach has no use for message boundaries, so payloads are passed on as they arrive. Nothing is
 * reassembled, and a message may have any size. These functions do no I/O.
 */
#pragma once

#include "base/http/http_server.h"

/* Status codes of a Close frame (section 7.4.1). */
#define WEBSOCKET_NORMAL 1000
#define WEBSOCKET_GOING_AWAY 1001
#define WEBSOCKET_PROTOCOL_ERROR 1002

#define WEBSOCKET_HEAD_MAX 14     /* bytes of a frame's header */
#define WEBSOCKET_CONTROL_MAX 125 /* bytes of a control frame's payload (section 5.5) */

/* The state of the parser. Zero-initialize it. */
struct websocket {
	uint8_t head[WEBSOCKET_HEAD_MAX]; /* of the current frame */
	size_t head_len;
	uint64_t length, at; /* of its payload, and how much of that has arrived */
	uint8_t control[WEBSOCKET_CONTROL_MAX];
	bool fragmented; /* a message has begun, and its last frame has not */
};

/* Checks the client's handshake and appends the response (section 4.2). Returns 0 or -EINVAL. */
int websocket_accept(struct http_req *req, struct buf *ret, struct err *e);
/* Appends a message. */
void websocket_message_add(struct buf *to, bool text, const void *p, size_t n);
void websocket_close_add(struct buf *to, unsigned status);

/* What websocket_read() has found. Each buffer must have room for all of its input and a frame. */
struct websocket_input {
	struct buf payload; /* of text and binary frames */
	struct buf pongs;   /* frames to be sent */
	size_t last_pong;   /* the offset of the last of them */
};
/*
 * Parses the next bytes from the client. Returns 0, or the status with which to close the
 * connection, because the client has closed it or violated the protocol.
 */
unsigned websocket_read(struct websocket *w, const void *p, size_t n, struct websocket_input *ret);
