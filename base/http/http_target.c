/*
 * Request targets that are too long for the library's buffer.
 *
 * Some clients repeat a whole JSON body in the query string. The library needs the request line in
 * its per-connection memory, and clears all of that memory after each request, so a larger size
 * would cost every connection memory and every request time.
 *
 * The library therefore reads only the start of a long target. This file then suspends the
 * connection and reads the rest, the "tail", up to the space in front of the HTTP version. The
 * library sees a short request line, and http_req_new() appends the tail to its target. This relies
 * on the library reading from a connection at most once in each run.
 */
#include "base/http/http_impl.h"

#include <string.h>
#include <sys/epoll.h>

#include "base/mem.h"

#define PEEK_BYTES 64 /* longer than any method or HTTP version */
#define TAIL_PIECE (16u << 10)
#define PIECES_PER_TURN 16

static void target_watch(struct http_conn *c, int operation, uint32_t events)
{
	struct epoll_event ev = {.events = events, .data.ptr = c};

	/* After a failure, the library rejects a long target on this connection. */
	(void)epoll_ctl(c->server->idle_fd, operation, c->fd, &ev);
}

void http_target_open(struct http_conn *c)
{
	c->target.tail = BUF_INIT(LIMIT_HTTP_TARGET);
	target_watch(c, EPOLL_CTL_ADD, EPOLLIN);
}

void http_target_close(struct http_conn *c)
{
	target_watch(c, EPOLL_CTL_DEL, 0);
	buf_done(&c->target.tail);
}

void http_target_reset(struct http_conn *c)
{
	if (c->target.muted)
		target_watch(c, EPOLL_CTL_MOD, EPOLLIN);
	c->target.seen = c->target.muted = false;
	c->target.state = HTTP_TARGET_NONE;
}

/* Returns the number of bytes in front of the first one that ends a target. */
static size_t target_span(const char *p, size_t len)
{
	size_t n = 0;

	while (n < len && p[n] != ' ' && p[n] != '\r' && p[n] != '\n' && p[n] != '\0')
		n++;
	return n;
}

/*
 * Reads a piece of the tail, and discards it once the tail is over its limit. Returns 1 if more may
 * follow, -EAGAIN, or 0 at the end of the target or the connection.
 */
static int tail_read(struct http_conn *c)
{
	char piece[TAIL_PIECE];
	ssize_t got = recv(c->fd, piece, sizeof piece, MSG_PEEK | MSG_DONTWAIT);
	size_t n;

	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return -EAGAIN;
	n = got > 0 ? target_span(piece, (size_t)got) : 0;
	if (n == 0)
		return 0;
	got = recv(c->fd, piece, n, MSG_DONTWAIT);
	if (got > 0)
		(void)buf_add(&c->target.tail, piece, (size_t)got);
	return 1;
}

void http_target_read(struct http_conn *c)
{
	int rc = 1;

	for (int i = 0; rc > 0 && i < PIECES_PER_TURN; i++)
		rc = tail_read(c);
	if (rc != 0) {
		http_watch_stop(c->server, &c->watch);
		if (http_watch_start(c->server, &c->watch, EPOLLIN) == 0)
			return;
		(void)shutdown(c->fd, SHUT_RDWR);
		c->target.tail.failed = true;
	}
	c->target.state = HTTP_TARGET_READ;
	http_conn_resume(c);
}

/*
 * Examines the bytes that the library would read next. Bytes without a line end show that it is
 * about to read a part of a request line. If, one run later, they also have no space, they are in
 * the middle of that line's target.
 */
static void target_peek(struct http_conn *c)
{
	char next[PEEK_BYTES];

	if (recv(c->fd, next, sizeof next, MSG_PEEK | MSG_DONTWAIT) != (ssize_t)sizeof next ||
	    memchr(next, '\n', sizeof next))
		return;
	if (c->target.state == HTTP_TARGET_NONE) {
		c->target.state = HTTP_TARGET_BEGUN;
	} else if (target_span(next, sizeof next) == sizeof next) {
		c->target.state = HTTP_TARGET_READING;
		c->since_ms = http_now_ms();
		http_conn_suspend(c, EPOLLIN);
	}
}

void http_targets_poll(struct http_server *s)
{
	struct epoll_event ready[LIMIT_HTTP_CLIENTS];
	int n = epoll_wait(s->idle_fd, ready, (int)ARRAY_LEN(ready), 0);

	for (int i = 0; i < n; i++) {
		struct http_conn *c = ready[i].data.ptr;

		if (!c->req && !c->handed_over && c->target.state < HTTP_TARGET_READING) {
			target_peek(c);
		} else if (!c->target.seen) {
			/* Often the library ends the request in this very run. */
			c->target.seen = true;
		} else if (!c->target.muted) {
			c->target.muted = true;
			target_watch(c, EPOLL_CTL_MOD, EPOLLONESHOT);
		}
	}
}

char *http_target_take(struct http_conn *c, const char *start)
{
	struct buf *tail = &c->target.tail;
	bool fits = buf_status(tail) == 0 && strlen(start) + tail->len <= LIMIT_HTTP_TARGET;
	char *target = NULL;

	if (fits)
		target = tail->len ? xasprintf("%s%s", start, buf_text(tail)) : xstrdup(start);
	buf_done(tail);
	*tail = BUF_INIT(LIMIT_HTTP_TARGET);
	return target;
}
