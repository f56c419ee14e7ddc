/*
 * The WebSocket handshake and framing. See websocket.h; sections refer to RFC 6455.
 *
 * As in Docker, any origin is accepted, and text frames are not required to be UTF-8.
 */
#include "api/container/websocket.h"

#include <string.h>
#include <strings.h>

#include <openssl/sha.h>

#include "base/text/base64.h"

#define ACCEPT_SUFFIX "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
#define KEY_BYTES 16
#define MASK_BYTES 4

/* The first two bytes of a frame (section 5.2). */
#define BIT_FIN 0x80
#define BITS_RESERVED 0x70
#define BITS_OPCODE 0x0f
#define BIT_CONTROL 0x08
#define BIT_MASKED 0x80
#define BITS_LENGTH 0x7f
#define LENGTH_16 126
#define LENGTH_64 127

enum opcode { OP_CONTINUATION, OP_TEXT, OP_BINARY, OP_CLOSE = 8, OP_PING, OP_PONG };

int websocket_accept(struct http_req *req, struct buf *ret, struct err *e)
{
	const char *key = str_or_empty(http_req_header(req, "Sec-WebSocket-Key"));
	const char *protocols = str_or_empty(http_req_header(req, "Sec-WebSocket-Protocol"));
	int protocol_len = (int)strcspn(protocols, ", \t\r\n");
	auto_free char *joined = xasprintf("%s" ACCEPT_SUFFIX, key), *accept = NULL;
	uint8_t digest[SHA_DIGEST_LENGTH];
	size_t n = 0;
	auto_free char *nonce = base64_decode(key, &n);

	if (strcasecmp(str_or_empty(http_req_header(req, "Upgrade")), "websocket") != 0 ||
	    !strcasestr(str_or_empty(http_req_header(req, "Connection")), "upgrade"))
		return err_set(e, -EINVAL,
			       "the request is not a WebSocket handshake: send \"Upgrade: "
			       "websocket\" and \"Connection: Upgrade\"");
	if (strcmp(str_or_empty(http_req_header(req, "Sec-WebSocket-Version")), "13") != 0) {
		http_reply_header(req, "Sec-WebSocket-Version", "13");
		return err_set(e, -EINVAL, "unsupported Sec-WebSocket-Version: use 13");
	}
	if (!nonce || n != KEY_BYTES)
		return err_set(e, -EINVAL, "invalid Sec-WebSocket-Key: send 16 bytes in base64");
	(void)SHA1((const uint8_t *)joined, strlen(joined), digest);
	accept = base64_encode(digest, sizeof digest);
	(void)buf_addf(ret,
		       "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n"
		       "Connection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n",
		       accept);
	/* A browser that offers subprotocols gives up unless one is chosen. */
	if (protocol_len)
		(void)buf_addf(ret, "Sec-WebSocket-Protocol: %.*s\r\n", protocol_len, protocols);
	return buf_adds(ret, "\r\n") < 0 ? err_set(e, -EINVAL, "Sec-WebSocket-Protocol is too long")
					 : 0;
}

/* ---- Sending ---- */

static void frame_add(struct buf *to, enum opcode opcode, const void *p, size_t n)
{
	uint8_t head[WEBSOCKET_HEAD_MAX] = {(uint8_t)(BIT_FIN | opcode)};
	size_t extra = n < LENGTH_16 ? 0 : n <= UINT16_MAX ? 2 : 8;

	head[1] = extra == 0 ? (uint8_t)n : extra == 2 ? LENGTH_16 : LENGTH_64;
	for (size_t i = 0; i < extra; i++)
		head[1 + extra - i] = (uint8_t)((uint64_t)n >> (8 * i));
	(void)buf_add(to, head, 2 + extra);
	(void)buf_add(to, p, n);
}

void websocket_message_add(struct buf *to, bool text, const void *p, size_t n)
{
	frame_add(to, text ? OP_TEXT : OP_BINARY, p, n);
}

void websocket_close_add(struct buf *to, unsigned status)
{
	const uint8_t payload[] = {(uint8_t)(status >> 8), (uint8_t)status};

	frame_add(to, OP_CLOSE, payload, sizeof payload);
}

/* ---- Receiving ---- */

/* Returns the size of the current header, as far as its first bytes tell. */
static size_t head_size(const struct websocket *w)
{
	unsigned length = w->head[1] & BITS_LENGTH;

	if (w->head_len < 2)
		return 2;
	return 2 + (length == LENGTH_64 ? 8 : length == LENGTH_16 ? 2 : 0) + MASK_BYTES;
}

/* Checks the first two bytes of a frame. No extension is negotiated, and clients must mask. */
static bool head_is_valid(const struct websocket *w)
{
	unsigned opcode = w->head[0] & BITS_OPCODE;

	if (w->head[0] & BITS_RESERVED || !(w->head[1] & BIT_MASKED))
		return false;
	if (opcode & BIT_CONTROL)
		return opcode <= OP_PONG && w->head[0] & BIT_FIN &&
		       (w->head[1] & BITS_LENGTH) <= WEBSOCKET_CONTROL_MAX;
	return opcode <= OP_BINARY && (opcode == OP_CONTINUATION) == w->fragmented;
}

/* Takes one byte of a header. Returns false if the header is invalid. */
static bool head_take(struct websocket *w, uint8_t byte)
{
	w->head[w->head_len++] = byte;
	if (w->head_len == 2)
		return head_is_valid(w);
	if (w->head_len < head_size(w))
		return true;
	w->at = 0;
	w->length = w->head_len == 2 + MASK_BYTES ? w->head[1] & BITS_LENGTH : 0;
	for (size_t i = 2; i < w->head_len - MASK_BYTES; i++)
		w->length = w->length << 8 | w->head[i];
	return w->length <= INT64_MAX;
}

/* Unmasks `n` bytes of the payload (section 5.3). */
static void payload_take(struct websocket *w, const uint8_t *p, size_t n, struct buf *payload)
{
	const uint8_t *mask = w->head + w->head_len - MASK_BYTES;
	uint8_t *to;

	if (w->head[0] & BIT_CONTROL) {
		to = w->control + w->at;
	} else {
		if (buf_add(payload, p, n) < 0)
			abort();
		to = (uint8_t *)payload->p + payload->len - n;
	}
	for (size_t i = 0; i < n; i++)
		to[i] = p[i] ^ mask[(w->at + i) % MASK_BYTES];
	w->at += n;
}

/* Returns the status that answers a Close frame: the client's own, if it is valid (section 7.4). */
static unsigned close_status(const struct websocket *w)
{
	unsigned status = w->length < 2 ? 0 : (unsigned)w->control[0] << 8 | w->control[1];
	bool valid = (status >= 1000 && status <= 1003) || (status >= 1007 && status <= 1014) ||
		     (status >= 3000 && status <= 4999);

	return w->length == 0 ? WEBSOCKET_NORMAL : valid ? status : WEBSOCKET_PROTOCOL_ERROR;
}

static unsigned frame_end(struct websocket *w, struct websocket_input *ret)
{
	unsigned opcode = w->head[0] & BITS_OPCODE;

	w->head_len = 0;
	if (!(opcode & BIT_CONTROL))
		w->fragmented = !(w->head[0] & BIT_FIN);
	if (opcode == OP_PING) {
		ret->last_pong = ret->pongs.len;
		frame_add(&ret->pongs, OP_PONG, w->control, (size_t)w->length);
	}
	return opcode == OP_CLOSE ? close_status(w) : 0;
}

unsigned websocket_read(struct websocket *w, const void *p, size_t n, struct websocket_input *ret)
{
	const uint8_t *at = p, *end = at + n;
	unsigned status = 0;

	while (!status && at < end) {
		if (w->head_len < head_size(w)) {
			if (!head_take(w, *at++))
				return WEBSOCKET_PROTOCOL_ERROR;
		} else {
			size_t len = (size_t)MIN_OF((uint64_t)(end - at), w->length - w->at);

			payload_take(w, at, len, &ret->payload);
			at += len;
		}
		if (w->head_len == head_size(w) && w->at == w->length)
			status = frame_end(w, ret);
	}
	return status;
}
