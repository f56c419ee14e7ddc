/*
 * Rendering of progress lines. See progress.h.
 */
#include "api/progress.h"

#include <stdio.h>
#include <string.h>

#include "api/error.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/table/table.h"

#define BAR 50                    /* the width of the progress bar */
#define QUEUE_RESERVE (64u << 10) /* bytes of the client's queue reserved for essential lines */

static void progress_begin(struct progress *p)
{
	if (!p->stream)
		p->stream = http_reply_stream(p->r->http, 200, "application/json", 0);
}

void progress_line(struct progress *p, const struct buf *line)
{
	progress_begin(p);
	(void)http_stream_write(p->stream, line->p, line->len);
}

static void member_add(struct buf *b, const char *name, const char *text)
{
	(void)buf_addf(b, "%s\"%s\":", b->len > 1 ? "," : "", name);
	(void)json_quote(b, text, strlen(text));
}

void api_progress_status(struct progress *p, const char *id, const char *status)
{
	auto_buf b = BUF_INIT(LIMIT_HTTP_ANSWER);

	(void)buf_addc(&b, '{');
	member_add(&b, "status", status);
	if (id)
		member_add(&b, "id", id);
	(void)buf_adds(&b, "}\r\n");
	progress_line(p, &b);
}

static void size_text(uint64_t bytes, char *ret, size_t max)
{
	static const char *const units[] = {"B", "kB", "MB", "GB", "TB"};
	double v = (double)bytes;
	size_t unit = 0;

	for (; v >= 1000 && unit + 1 < ARRAY_LEN(units); unit++)
		v /= 1000;
	(void)snprintf(ret, max, "%.4g%s", v, units[unit]);
}

/* Adds the preformatted bar, which older clients and scripts print verbatim. */
static void bar_add(struct buf *b, uint64_t done, uint64_t total)
{
	int filled = total ? (int)(done * BAR / total) : 0;
	char bar[BAR + 2], text[128], at[16], of[16];

	filled = MIN_OF(filled, BAR);
	(void)memset(bar, ' ', sizeof bar);
	(void)memset(bar, '=', (size_t)filled);
	bar[filled] = '>';
	size_text(done, at, sizeof at);
	size_text(total, of, sizeof of);
	(void)snprintf(text, sizeof text, "[%.*s] %8s/%s", BAR + 1, bar, at, of);
	member_add(b, "progress", text);
}

void progress_layer(struct progress *p, const char *id, const char *status)
{
	auto_buf b = BUF_INIT(LIMIT_HTTP_ANSWER);

	(void)buf_addc(&b, '{');
	member_add(&b, "status", status);
	(void)buf_adds(&b, ",\"progressDetail\":{}");
	member_add(&b, "id", id);
	(void)buf_adds(&b, "}\r\n");
	progress_line(p, &b);
}

void progress_count(struct progress *p, const char *id, const char *status, uint64_t done,
		    uint64_t total)
{
	auto_buf b = BUF_INIT(LIMIT_HTTP_ANSWER);

	/* Skip this line for a slow client. The next one supersedes it. */
	if (p->stream && http_stream_space(p->stream) < QUEUE_RESERVE)
		return;
	(void)buf_addc(&b, '{');
	member_add(&b, "status", status);
	(void)buf_addf(&b, ",\"progressDetail\":{\"current\":%llu,\"total\":%llu}",
		       (unsigned long long)done, (unsigned long long)total);
	bar_add(&b, done, total);
	member_add(&b, "id", id);
	(void)buf_adds(&b, "}\r\n");
	progress_line(p, &b);
}

void progress_error_write(const struct err *e, struct buf *ret)
{
	(void)buf_adds(ret, "{\"errorDetail\":{\"message\":");
	(void)json_quote(ret, err_text(e), strlen(err_text(e)));
	(void)buf_adds(ret, "},\"error\":");
	(void)json_quote(ret, err_text(e), strlen(err_text(e)));
	(void)buf_adds(ret, "}\r\n");
}

void progress_fail(struct progress *p, const struct err *e)
{
	auto_buf b = BUF_INIT(LIMIT_HTTP_ANSWER);

	if (!p->stream) {
		api_reply_error(p->r, e);
		return;
	}
	progress_error_write(e, &b);
	progress_line(p, &b);
	api_progress_end(p);
}

void api_progress_end(struct progress *p)
{
	progress_begin(p);
	http_stream_end(TAKE_PTR(p->stream));
}

void progress_cut(struct progress *p)
{
	if (p->stream)
		http_stream_abort(TAKE_PTR(p->stream));
	else
		api_reply_fail(p->r, -ECONNRESET, "the client disconnected");
}
