/*
 * Progress display for pulls and pushes. See transfer.h.
 */
#include "cli/image/transfer.h"

#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/limits/daemon.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/image/credentials.h"
#include "cli/text.h"

#define COLUMNS 80
#define BAR_FROM 110 /* the progress bar needs a terminal wider than this */

struct transfer_count {
	int64_t current;
	int64_t total;
};
#define T struct transfer_count
static const struct field transfer_count_fields[] = {
	FIELD_I64(T, 0, current, "current", 0),
	FIELD_I64(T, 0, total, "total", 0),
};
#undef T
static TABLE_DEFINE(transfer_count, transfer_count_fields);

struct transfer_line {
	char *status;
	char *id;
	char *progress;
	struct transfer_count *count; /* set, possibly empty, on lines about a layer */
	char *error;
};
#define T struct transfer_line
static const struct field transfer_line_fields[] = {
	FIELD_STR(T, 0, status, "status", 0),
	FIELD_STR(T, 0, id, "id", 0),
	FIELD_STR(T, 0, progress, "progress", 0),
	FIELD_PTR(T, 0, count, "progressDetail", 0, transfer_count),
	FIELD_STR(T, 0, error, "error", 0),
};
#undef T
static TABLE_DEFINE(transfer_line, transfer_line_fields);

void transfer_init(struct transfer *t, FILE *out, struct err *e)
{
	struct winsize size = {0};

	*t = (struct transfer){.out = out, .line = BUF_INIT(LIMIT_HTTP_ANSWER), .e = e};
	if (out && isatty(fileno(out)))
		t->columns = ioctl(fileno(out), TIOCGWINSZ, &size) == 0 && size.ws_col ? size.ws_col
										       : COLUMNS;
}

void transfer_done(struct transfer *t)
{
	strs_done(&t->ids);
	buf_done(&t->line);
}

/* Returns the index of the line for `id`, adding a line at the bottom if there is none. */
static size_t place_of(struct transfer *t, const char *id)
{
	for (size_t i = 0; i < t->ids.n; i++)
		if (strcmp(t->ids.v[i], id) == 0)
			return i;
	strs_add(&t->ids, id);
	(void)fputc('\n', t->out);
	return t->ids.n - 1;
}

static void paint(struct transfer *t, const struct transfer_line *l, const char *status,
		  const char *id)
{
	size_t place = place_of(t, id), up = t->ids.n - place;
	char done[TEXT_SHORT], total[TEXT_SHORT];
	auto_free char *text = NULL, *cut = NULL;

	size_human((double)l->count->current, 4, done);
	size_human((double)l->count->total, 4, total);
	if (l->count->total <= 0)
		text = xasprintf("%s: %s", id, status);
	else if (l->progress && t->columns > BAR_FROM)
		text = xasprintf("%s: %s %s", id, status, l->progress);
	else
		text = xasprintf("%s: %s %8s/%s", id, status, done, total);
	cut = text_cut(text, t->columns - 1); /* a wrapped line would shift the others */
	(void)fprintf(t->out, "\033[%zuA\r\033[K%s\033[%zuB\r", up, cut, up);
	(void)fflush(t->out);
}

static void show(struct transfer *t, const struct transfer_line *l)
{
	auto_free char *status = text_plain(str_or_empty(l->status), "");
	auto_free char *id = text_plain(str_or_empty(l->id), "");
	bool counts = l->count && l->count->total > 0;

	if (t->columns && l->count && *id) {
		paint(t, l, status, id);
		return;
	}
	strs_done(&t->ids); /* the lines above can no longer be redrawn */
	if (!counts && l->status)
		(void)fprintf(t->out, "%s%s%s\n", id, *id ? ": " : "", status);
}

static void line_take(struct transfer *t, const char *text, size_t n)
{
	struct transfer_line l = {0};

	if (strspn(text, " \r\t") >= n)
		return;
	if (json_read(&transfer_line_table, text, n, &l, NULL) < 0)
		t->rc = err_set(t->e, -EBADMSG, "cannot parse a progress message from the daemon");
	else if (l.error)
		t->rc = err_set(t->e, -EREMOTEIO, "%s", l.error);
	else if (t->out)
		show(t, &l);
	table_done(&transfer_line_table, &l);
}

int transfer_take(const void *p, size_t n, void *transfer)
{
	struct transfer *t = transfer;
	char *end;

	if (buf_add(&t->line, p, n) < 0)
		return err_set(t->e, -EMSGSIZE, "a progress message from the daemon is too long");
	while (t->rc == 0 && t->line.len && (end = memchr(t->line.p, '\n', t->line.len))) {
		size_t length = (size_t)(end - t->line.p);

		*end = '\0';
		line_take(t, t->line.p, length);
		buf_shift(&t->line, length + 1);
	}
	return 0; /* drain the response, so that the connection can be reused */
}

int transfer_call(struct cli *c, const char *path, const char *server, FILE *out, struct err *e)
{
	struct transfer t;
	struct http_call call = {.method = "POST", .path = path, .sink = transfer_take, .data = &t};
	char *header = credentials_header(c, server);
	const char *headers[] = {header, NULL};
	int rc;

	transfer_init(&t, out, e);
	call.headers = headers;
	rc = call_perform(c, &call, NULL, e);
	if (header)
		mem_burn(header, strlen(header));
	rc = rc < 0 ? rc : t.rc;
	transfer_done(&t);
	return rc;
}
