/*
 * One request and response of the HTTP client, with a deadline and cancellation.
 *
 * This implements as much of RFC 9112 as shoald's responses need.
 */
#include "base/http/http_client_impl.h"

#include <ctype.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/mem.h"

#define CANCEL_CHECK_MS 1000 /* interval at which `cancel` is checked */
#define PIECE (256u << 10)   /* bytes of a source in one chunk */
#define CHUNK_HEAD 16        /* bytes reserved for a chunk's size line */
#define LINE_MAX_BYTES 4096  /* limit of a received chunk size line, with extensions */
#define EARLY_RESPONSE 1     /* an error response interrupted sending */

/* Buffered input. */
struct reader {
	struct http_wire *w;
	char block[64u << 10];
	size_t at, len;
};

/* Waits for one of `events`. Returns the events that occurred, or -errno. */
static int wait_for(const struct http_wire *w, short events)
{
	struct pollfd p = {.fd = w->fd, .events = events};
	int64_t deadline = w->deadline_ns, idle = clock_mono_ns() + w->call->idle_ms * NS_PER_MS;

	if (w->call->idle_ms && (!deadline || idle < deadline))
		deadline = idle;
	for (;;) {
		int64_t left = deadline ? (deadline - clock_mono_ns()) / NS_PER_MS : -1;
		int rc;

		if (w->call->cancel && *w->call->cancel)
			return -ECANCELED;
		if (deadline && left <= 0)
			return -ETIMEDOUT;
		if (w->call->cancel && (left < 0 || left > CANCEL_CHECK_MS))
			left = CANCEL_CHECK_MS;
		rc = poll(&p, 1, (int)MIN_OF(left, INT32_MAX));
		if (rc > 0)
			return p.revents;
		if (rc < 0 && errno != EINTR)
			return -errno;
	}
}

/* Sending */

/* Returns true if the daemon has already sent an error status and stopped reading. */
static bool is_refused(int fd)
{
	char line[sizeof "HTTP/1.1 4"];
	ssize_t n = recv(fd, line, sizeof line - 1, MSG_PEEK | MSG_DONTWAIT);

	return n == (ssize_t)sizeof line - 1 && line[n - 1] >= '4';
}

/* Returns 0, ANSWERED or -errno. */
static int send_all(struct http_wire *w, const char *p, size_t n)
{
	short events = POLLOUT | (w->call->source ? POLLIN : 0);

	while (n > 0) {
		ssize_t sent;
		int ready = wait_for(w, events);

		if (ready < 0)
			return ready;
		if (ready & POLLIN && is_refused(w->fd))
			return EARLY_RESPONSE;
		/* the daemon responds while it reads; handle that later */
		if (ready & POLLIN)
			events = POLLOUT;
		sent = send(w->fd, p, n, MSG_NOSIGNAL | MSG_DONTWAIT);
		if (sent < 0 && errno != EAGAIN && errno != EINTR)
			return -errno;
		if (sent > 0) {
			p += sent;
			n -= (size_t)sent;
		}
	}
	return 0;
}

/* Sends the source with chunked encoding, including the final empty chunk. */
static int send_source(struct http_wire *w)
{
	auto_free char *block = xmalloc(CHUNK_HEAD + PIECE + 2);
	ssize_t n = 1;
	int rc = 0;

	while (rc == 0 && n > 0) {
		char head[CHUNK_HEAD + 1];
		size_t len;

		n = w->call->source(block + CHUNK_HEAD, PIECE, w->call->data);
		if (n < 0) {
			w->failed = (int)n;
			return w->failed;
		}
		len = (size_t)snprintf(head, sizeof head, "%zx\r\n", (size_t)n);
		memcpy(block + CHUNK_HEAD - len, head, len);
		memcpy(block + CHUNK_HEAD + n, "\r\n", 2);
		rc = send_all(w, block + CHUNK_HEAD - len, len + (size_t)n + 2);
	}
	return rc;
}

static int request_send(struct http_wire *w, const struct buf *head)
{
	int rc = send_all(w, head->p, head->len);

	if (rc == 0 && w->call->source)
		return send_source(w);
	return rc == 0 && w->call->body ? send_all(w, w->call->body, w->call->body_len) : rc;
}

/* Receiving */

/* Refills the buffer if it is empty. Returns the bytes available, 0 at EOF, or -errno. */
static ssize_t fill(struct reader *r)
{
	while (r->at == r->len) {
		int ready = wait_for(r->w, POLLIN);
		ssize_t n;

		if (ready < 0)
			return ready;
		n = recv(r->w->fd, r->block, sizeof r->block, MSG_DONTWAIT);
		if (n < 0 && errno != EAGAIN && errno != EINTR)
			return -errno;
		if (n == 0)
			return 0;
		r->at = 0;
		r->len = n > 0 ? (size_t)n : 0;
		r->w->received = r->w->received || n > 0;
	}
	return (ssize_t)(r->len - r->at);
}

/* Appends one line, including its terminator. */
static int line_read(struct reader *r, struct buf *ret)
{
	for (;;) {
		ssize_t n = fill(r);
		const char *from = r->block + r->at;
		const char *end = n > 0 ? memchr(from, '\n', (size_t)n) : NULL;
		size_t len = end ? (size_t)(end - from) + 1 : (size_t)n;

		if (n <= 0)
			return n < 0 ? (int)n : -ECONNRESET;
		if (buf_add(ret, from, len) < 0)
			return -EBADMSG;
		r->at += len;
		if (end)
			return 0;
	}
}

static bool ends_head(const struct buf *head, size_t from)
{
	const char *line = buf_text(head) + from;

	return strcmp(line, "\r\n") == 0 || strcmp(line, "\n") == 0;
}

static int head_read(struct reader *r, struct http_answer *ret)
{
	size_t from;
	int rc;

	do { /* skip interim responses such as "100 Continue" */
		buf_reset(&ret->headers);
		do {
			from = ret->headers.len;
			rc = line_read(r, &ret->headers);
		} while (rc == 0 && !ends_head(&ret->headers, from));
		free(TAKE_PTR(ret->type));
		if (rc == 0)
			rc = http_answer_status(ret);
	} while (rc == 0 && ret->status < 200);
	return rc;
}

static int body_deliver(struct http_wire *w, struct http_answer *ret, const char *p, size_t n)
{
	const struct http_call *call = w->call;
	int rc;

	if (!call->sink || ret->status >= 300)
		return buf_add(&ret->body, p, n) < 0 ? -EMSGSIZE : 0;
	rc = call->sink(p, n, call->data);
	if (rc)
		w->failed = rc < 0 ? rc : -ECANCELED;
	return w->failed;
}

/* Reads `left` bytes of the body, or up to EOF if `left` is UINT64_MAX. */
static int body_part(struct reader *r, struct http_answer *ret, uint64_t left)
{
	bool open_ended = left == UINT64_MAX;

	while (left > 0) {
		ssize_t n = fill(r);
		size_t len = n > 0 ? (size_t)MIN_OF((uint64_t)n, left) : 0;
		int rc;

		if (n <= 0)
			return n == 0 && open_ended ? 0 : n < 0 ? (int)n : -ECONNRESET;
		rc = body_deliver(r->w, ret, r->block + r->at, len);
		if (rc < 0)
			return rc;
		r->at += len;
		left -= open_ended ? 0 : len;
	}
	return 0;
}

/* Parses a Content-Length or the size of a chunk. Returns 0 or -EBADMSG. */
static int length_parse(const char *text, int base, uint64_t *ret)
{
	char *end;
	uint64_t n = strtoull(text, &end, base);

	if (!isxdigit((unsigned char)*text) || n > INT64_MAX || !strchr("; \t\r\n", *end))
		return -EBADMSG;
	*ret = n;
	return 0;
}

static int body_chunks(struct reader *r, struct http_answer *ret)
{
	uint64_t size = 1;
	int rc = 0;

	while (rc == 0 && size > 0) {
		auto_buf line = BUF_INIT(LINE_MAX_BYTES), end = BUF_INIT(LINE_MAX_BYTES);

		rc = line_read(r, &line);
		if (rc == 0)
			rc = length_parse(buf_text(&line), 16, &size);
		if (rc == 0)
			rc = body_part(r, ret, size);
		if (rc == 0)
			rc = line_read(r, &end); /* shoald sends no trailers */
		if (rc == 0 && size > 0 && !ends_head(&end, 0))
			return -EBADMSG;
	}
	return rc;
}

static bool header_is(const struct http_answer *a, const char *name, const char *value)
{
	auto_free char *found = http_answer_header(a, name);

	return found && strcasecmp(found, value) == 0;
}

static int body_read(struct reader *r, struct http_answer *ret)
{
	auto_free char *length = http_answer_header(ret, "Content-Length");
	uint64_t size;

	r->w->keep = !header_is(ret, "Connection", "close");
	if (strcmp(r->w->call->method, "HEAD") == 0 || ret->status == 204 || ret->status == 304)
		return 0;
	if (header_is(ret, "Transfer-Encoding", "chunked"))
		return body_chunks(r, ret);
	if (length)
		return length_parse(length, 10, &size) < 0 ? -EBADMSG : body_part(r, ret, size);
	r->w->keep = false;
	return body_part(r, ret, UINT64_MAX);
}

int http_wire_run(struct http_wire *w, const struct buf *head, struct http_answer *ret)
{
	auto_free struct reader *r = xcalloc(1, sizeof *r);
	int sent = request_send(w, head), rc = sent;

	r->w = w;
	/* A daemon that rejects the request responds and closes while we are still sending. */
	if (rc == EARLY_RESPONSE || rc == -EPIPE || rc == -ECONNRESET)
		rc = 0;
	if (rc == 0)
		rc = head_read(r, ret);
	if (rc < 0 && sent < 0 && !w->received)
		return sent;
	if (rc == 0)
		rc = body_read(r, ret);
	w->keep = w->keep && rc == 0 && sent == 0 && r->at == r->len;
	return rc;
}
