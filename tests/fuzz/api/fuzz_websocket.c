/*
 * Fuzzes the WebSocket frame parser.
 *
 * The payload, the pongs and the close status must be the same however the input is split.
 *
 * Input: WebSocket frames of an API client
 * Runs in: `shoald`, as root
 * Covers: api/container/websocket.c:head_*,payload_take,close_status,frame_end,websocket_read
 */
#include <assert.h>
#include <string.h>

#include "api/container/websocket.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static unsigned read_in_steps(const uint8_t *p, size_t n, size_t step, struct websocket_input *ret)
{
	struct websocket w = {0};
	unsigned status = 0;

	*ret = (struct websocket_input){.payload = BUF_INIT(n), .pongs = BUF_INIT(n)};
	for (size_t at = 0; at < n && !status; at += step)
		status = websocket_read(&w, p + at, MIN_OF(step, n - at), ret);
	return status;
}

static void assert_same(struct buf *a, struct buf *b)
{
	assert(!a->failed && a->len == b->len && memcmp(buf_text(a), buf_text(b), a->len) == 0);
	buf_done(a);
	buf_done(b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct websocket_input whole, split;
	int at_once = read_in_steps(data, size, size, &whole);
	int bytewise = read_in_steps(data, size, 1, &split);

	assert(at_once == bytewise);
	assert_same(&whole.payload, &split.payload);
	assert_same(&whole.pongs, &split.pongs);
	return 0;
}
