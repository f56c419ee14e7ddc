/*
 * Splitting a container's output into log messages. See log_split.h.
 */
#include "runtime/container/shim/log_split.h"

#include <string.h>

#include "base/mem.h"

static void split_put_piece(struct log_stream *s, bool ends_line, int64_t now_ns, log_consumer put,
			    void *arg)
{
	struct log_message m = {
		.len = (uint32_t)s->n, .is_stderr = s->is_stderr, .ends_line = ends_line};

	if (s->parts == 0) {
		s->since_ns = now_ns;
		s->line += !ends_line;
	}
	if (s->parts || !ends_line)
		m.ordinal = ++s->parts;
	m.time_ns = s->since_ns;
	m.line = s->line;
	put(arg, &m, s->piece);
	s->n = 0;
	if (ends_line)
		s->parts = 0;
}

/* Returns the length of an incomplete UTF-8 character just before `end`, or 0. Reads three bytes.
 */
static size_t split_incomplete_length(const unsigned char *end)
{
	size_t n = 1;

	while (n < 3 && (*(end - n) & 0xc0) == 0x80)
		n++;
	return *(end - n) >= (n == 1 ? 0xc0 : n == 2 ? 0xe0 : 0xf0) ? n : 0;
}

/* Keeps an incomplete character for the next part, because JSON cannot hold either half of it. */
static void split_put_full(struct log_stream *s, int64_t now_ns, log_consumer put, void *arg)
{
	const char *end = s->piece + sizeof(s->piece);
	size_t kept = split_incomplete_length((const unsigned char *)end);

	s->n -= kept;
	split_put_piece(s, false, now_ns, put, arg);
	memcpy(s->piece, end - kept, kept);
	s->n = kept;
}

void log_split(struct log_stream *s, const char *p, size_t n, int64_t now_ns, log_consumer put,
	       void *arg)
{
	struct log_message whole = {
		.time_ns = now_ns, .is_stderr = s->is_stderr, .ends_line = true};

	while (n) {
		const char *newline = memchr(p, '\n', n);
		size_t k = newline ? (size_t)(newline - p) : n;
		size_t take = MIN_OF(k, sizeof(s->piece) - s->n);

		/* Fast path: a complete line needs no copy. */
		if (newline && s->n == 0 && k < sizeof(s->piece) && s->parts == 0) {
			whole.len = (uint32_t)k;
			put(arg, &whole, p);
			p += k + 1;
			n -= k + 1;
			continue;
		}
		memcpy(s->piece + s->n, p, take);
		s->n += take;
		p += take;
		n -= take;
		if (s->n == sizeof(s->piece)) {
			split_put_full(s, now_ns, put, arg);
		} else if (newline) {
			split_put_piece(s, true, now_ns, put, arg);
			p++;
			n--;
		}
	}
}

void log_split_end(struct log_stream *s, int64_t now_ns, log_consumer put, void *arg)
{
	if (s->n)
		split_put_piece(s, false, now_ns, put, arg);
}
