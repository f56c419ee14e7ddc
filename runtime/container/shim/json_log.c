/*
 * The writer of log files.
 *
 * The record format and escaping match moby's jsonfilelog byte for byte, because log readers depend
 * on them. See json_log.h.
 */
#include "runtime/container/shim/json_log.h"

#include <fcntl.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "base/text/utf8.h"

#define HEAD "{\"log\":\""
#define ESCAPED_MAX 6 /* bytes that one byte of text can become */
#define TAIL_MAX (LIMIT_LOG_ATTRIBUTES + 128)
#define RECORD_MAX (sizeof HEAD + (size_t)LIMIT_LOG_PIECE * ESCAPED_MAX + 2 + TAIL_MAX)
#define FLUSH_AT (64u << 10) /* bytes of records that are worth a write */
#define EACH_BYTE(c) (0x0101010101010101ull * (c))

static bool log_is_plain(unsigned char c)
{
	return c >= 0x20 && c < 0x80 && c != '"' && c != '\\' && c != '<' && c != '>' && c != '&';
}

/*
 * Tests eight bytes at once. Among ASCII bytes, a subtraction sets a high bit only if some byte is
 * below what is subtracted. '"' and '&' differ in one bit, and so do '<' and '>'.
 */
static bool log_word_is_plain(uint64_t w)
{
	uint64_t control = w - EACH_BYTE(0x20);
	uint64_t quote = ((w | EACH_BYTE('"' ^ '&')) ^ EACH_BYTE('&')) - EACH_BYTE(1);
	uint64_t angle = ((w | EACH_BYTE('<' ^ '>')) ^ EACH_BYTE('>')) - EACH_BYTE(1);
	uint64_t backslash = (w ^ EACH_BYTE('\\')) - EACH_BYTE(1);

	return !((w | control | quote | angle | backslash) & EACH_BYTE(0x80));
}

static char *escape_code(char *to, unsigned int code)
{
	*to++ = '\\';
	*to++ = 'u';
	for (int shift = 12; shift >= 0; shift -= 4)
		*to++ = "0123456789abcdef"[code >> shift & 15];
	return to;
}

/* Writes the character at `*at`, which is not plain, and advances past it. */
static char *escape_character(char *to, const unsigned char **at, const unsigned char *end)
{
	const unsigned char *p = *at;
	size_t len = utf8_length(p, (size_t)(end - p));

	*at += len ? len : 1;
	if (len == 0)
		return escape_code(to, 0xfffd);
	if (len == 3 && p[0] == 0xe2 && p[1] == 0x80 && (p[2] | 1) == 0xa9)
		return escape_code(to, 0x2028u + (p[2] & 1u));
	if (len > 1)
		return mempcpy(to, p, len);
	if (*p != '"' && *p != '\\' && *p != '\n' && *p != '\r')
		return escape_code(to, *p);
	*to++ = '\\';
	*to++ = (char)(*p == '\n' ? 'n' : *p == '\r' ? 'r' : *p);
	return to;
}

void json_log_escape(struct buf *b, const char *text, size_t n)
{
	const unsigned char *p = (const unsigned char *)text, *end = p + n;
	uint64_t word;
	char *to;

	if (buf_reserve(b, n * ESCAPED_MAX) < 0)
		return;
	to = b->p + b->len;
	while (p < end) {
		for (; (size_t)(end - p) >= sizeof word; p += sizeof word) {
			memcpy(&word, p, sizeof word);
			if (!log_word_is_plain(word))
				break;
			to = mempcpy(to, &word, sizeof word);
		}
		while (p < end && log_is_plain(*p))
			*to++ = (char)*p++;
		if (p < end)
			to = escape_character(to, &p, end);
	}
	*to = '\0';
	b->len = (size_t)(to - b->p);
}

static void record_head(struct buf *b, const char *p, size_t n, bool newline)
{
	(void)buf_add(b, HEAD, sizeof HEAD - 1);
	json_log_escape(b, p, n);
	if (newline)
		(void)buf_add(b, "\\n", 2);
}

static void record_tail(struct buf *b, const char *stream, const char *attrs, int64_t wall_ns)
{
	char time[TIME_TEXT_MAX];

	time_format(wall_ns, time);
	(void)buf_addf(b, "\",\"stream\":\"%s\"%s%s,\"time\":\"%s\"}\n", stream,
		       attrs ? ",\"attrs\":" : "", str_or_empty(attrs), time);
}

/* A power cut can leave zeros or half a record, which must not become part of the next record. */
static void last_line_end(struct log_file *f)
{
	auto_close int fd = f->size ? open(f->path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW) : -1;
	char last;

	if (fd >= 0 && pread(fd, &last, 1, f->size - 1) == 1 && last != '\n')
		(void)log_file_write(f, "\n", 1);
}

int json_log_open(struct json_log *l, const char *path, int64_t max_size, int max_file,
		  struct err *e)
{
	int rc;

	*l = (struct json_log){.out = BUF_INIT(FLUSH_AT + RECORD_MAX), .tail = BUF_INIT(TAIL_MAX)};
	rc = log_file_open(&l->file, path, max_size, max_file, e);
	if (rc == 0)
		last_line_end(&l->file);
	return rc;
}

void json_log_close(struct json_log *l)
{
	log_file_close(&l->file);
	free(TAKE_PTR(l->attrs));
	buf_done(&l->out);
	buf_done(&l->tail);
}

void json_log_flush(struct json_log *l)
{
	int rc = l->out.len ? log_file_write(&l->file, l->out.p, l->out.len) : 0;

	if (rc < 0) {
		l->lost += l->queued;
		l->lost_error = rc;
	}
	l->queued = 0;
	buf_reset(&l->out);
}

static bool json_log_is_full(const struct json_log *l)
{
	return l->file.max_size && l->file.size + (int64_t)l->out.len >= l->file.max_size;
}

void json_log_put(struct json_log *l, const struct log_message *m, const char *text)
{
	if (!l->file.path)
		return;
	/* Like Docker, check the size before each record, so the last one may exceed the limit. */
	if (l->out.len >= FLUSH_AT || json_log_is_full(l)) {
		json_log_flush(l);
		if (json_log_is_full(l))
			log_file_rotate(&l->file);
	}
	if (!l->tail.len || l->tail_ns != m->time_ns || l->tail_is_stderr != m->is_stderr) {
		buf_reset(&l->tail);
		record_tail(&l->tail, m->is_stderr ? "stderr" : "stdout", l->attrs, m->time_ns);
		l->tail_ns = m->time_ns;
		l->tail_is_stderr = m->is_stderr;
	}
	record_head(&l->out, text, m->len, m->ends_line);
	(void)buf_add(&l->out, l->tail.p, l->tail.len);
	l->queued++;
}
