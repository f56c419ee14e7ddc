/*
 * `load` and `import`: streaming archives to the daemon.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/image/archive_file.h"
#include "cli/image/image.h"
#include "cli/refusal.h"
#include "cli/text.h"

#define CLEAR_LINE "\033[K"
#define SHOW_EACH_MS 200

/* An upload and its progress display. */
struct sending {
	int fd;
	FILE *terminal; /* NULL if progress is not shown */
	uint64_t sent;
	int64_t total; /* 0 if unknown */
	int64_t shown_ns;
};

static void sending_show(struct sending *s)
{
	char sent[TEXT_SHORT], total[TEXT_SHORT];
	int64_t now = clock_mono_ns();

	if (!s->terminal || (s->shown_ns && now - s->shown_ns < SHOW_EACH_MS * NS_PER_MS))
		return;
	s->shown_ns = now;
	size_human((double)s->sent, 3, sent);
	size_human((double)s->total, 3, total);
	(void)fprintf(s->terminal, "\r" CLEAR_LINE "Sent %s%s%s", sent, s->total ? " of " : "",
		      s->total ? total : "");
	(void)fflush(s->terminal);
}

static ssize_t load_source(void *p, size_t len, void *data)
{
	struct sending *s = data;
	ssize_t n = read(s->fd, p, len);

	s->sent += n > 0 ? (size_t)n : 0;
	sending_show(s);
	if (n == 0 && s->terminal)
		(void)fprintf(s->terminal,
			      "\r" CLEAR_LINE "Sent; waiting for the daemon to unpack it");
	return n < 0 ? -errno : n;
}

static void sending_begin(struct sending *s, const struct cli *c, bool quiet)
{
	struct stat st;

	if (!quiet && isatty(fileno(c->err)))
		s->terminal = c->err;
	if (fstat(s->fd, &st) == 0 && S_ISREG(st.st_mode))
		s->total = st.st_size;
}

static void sending_end(const struct sending *s)
{
	if (s->terminal)
		(void)fprintf(s->terminal, "\r" CLEAR_LINE);
	if (s->fd >= 0)
		close(s->fd);
}

struct load_line {
	char *stream, *status;
	char *error;
};
#define T struct load_line
static const struct field load_line_fields[] = {
	FIELD_STR(T, 0, stream, "stream", 0),
	FIELD_STR(T, 0, status, "status", 0),
	FIELD_STR(T, 0, error, "error", 0),
};
#undef T
static TABLE_DEFINE(load_line, load_line_fields);

/* Prints a response of JSON lines. Once the body has begun, errors arrive in it too. */
static int load_lines(struct cli *c, struct buf *body, struct err *e)
{
	char *save = NULL;
	int rc = 0;

	for (char *text = strtok_r(body->p, "\r\n", &save); text && rc == 0;
	     text = strtok_r(NULL, "\r\n", &save)) {
		struct load_line line = {0};

		rc = json_read(&load_line_table, text, strlen(text), &line, e);
		if (rc == 0 && line.error)
			rc = err_set(e, -EREMOTEIO, "%s", line.error);
		else if (rc == 0 && line.stream)
			(void)fputs(line.stream, c->out);
		else if (rc == 0 && line.status)
			(void)fprintf(c->out, "%s\n", line.status);
		table_done(&load_line_table, &line);
	}
	return rc;
}

static int load_open(const char *input, int *ret_fd, struct err *e)
{
	*ret_fd = input ? open(input, O_RDONLY | O_CLOEXEC) : dup(STDIN_FILENO);
	return *ret_fd < 0 ? err_sys(e, "open %s", input ? input : "stdin") : 0;
}

void platform_add(struct buf *path, const char *text)
{
	auto_free char *copy = xstrdup(text ? text : "");
	auto_free char *json = NULL;
	char *rest = copy;
	const char *os = strsep(&rest, "/"), *arch = rest ? strsep(&rest, "/") : "";
	json_t *v;

	if (!text || !*text)
		return;
	v = json_pack("{s:s,s:s}", "os", os, "architecture", arch);
	if (rest)
		json_object_set_new(v, "variant", json_string(rest));
	json = json_dumps(v, JSON_COMPACT);
	path_query(path, "platform", json ? json : "{}");
	json_decref(v);
}

int archive_send(struct cli *c, const char *path, const char *input, bool quiet, struct err *e)
{
	struct sending s = {.fd = -1};
	struct http_call call = {.method = "POST", .path = path, .source = load_source, .data = &s};
	struct http_client *http;
	struct http_answer answer;
	int rc = load_open(input, &s.fd, e);

	if (rc >= 0)
		rc = call_client(c, &http, e);
	if (rc >= 0) {
		sending_begin(&s, c, quiet);
		rc = http_client_call(http, &call, &answer, e);
	}
	sending_end(&s);
	refusal_note(c, rc < 0 ? NULL : &answer);
	if (rc < 0)
		return rc;
	rc = call_status_check(&answer, e);
	if (rc == 0 && answer.body.len)
		rc = load_lines(c, &answer.body, e);
	http_answer_done(&answer);
	return rc;
}

int cli_load(struct cli *c, const struct flags *f)
{
	const char *input = flag_text(f, "input");
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;

	path_add(&path, "/images/load");
	path_query(&path, "quiet", "1");
	platform_add(&path, flag_text(f, "platform"));
	if (!input && isatty(STDIN_FILENO))
		(void)err_set(&e, -EINVAL,
			      "requested load from stdin, but stdin is empty; name a file with "
			      "--input");
	if (e.code < 0 || archive_send(c, buf_text(&path), input, flag_true(f, "quiet"), &e) < 0)
		return cli_fail(c, &e);
	return 0;
}

/* URLs are passed on to the daemon, which rejects them and suggests an alternative. */
static bool is_url(const char *source)
{
	return strncmp(source, "http://", 7) == 0 || strncmp(source, "https://", 8) == 0 ||
	       strncmp(source, "ftp://", 6) == 0;
}

int cli_import(struct cli *c, const struct flags *f)
{
	const char *source = f->args[0], *message = flag_text(f, "message");
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;
	int rc;

	path_add(&path, "/images/create");
	path_query(&path, "fromSrc", is_url(source) ? source : "-");
	if (f->n_args > 1)
		path_query(&path, "repo", f->args[1]);
	if (message)
		path_query(&path, "message", message);
	if (flag_text(f, "platform"))
		path_query(&path, "platform", flag_text(f, "platform"));
	STRS_EACH (change, flag_list(f, "change"))
		path_query(&path, "changes", change);
	if (is_url(source))
		rc = call_do(c, "POST", buf_text(&path), NULL, &e);
	else
		rc = archive_send(c, buf_text(&path), strcmp(source, "-") == 0 ? NULL : source,
				  false, &e);
	return rc < 0 ? cli_fail(c, &e) : 0;
}
