/*
 * The messages of POST /build. See classic_output.h.
 *
 * Clients parse the text of these messages, so it is Docker's.
 */
#include "api/build/classic_output.h"

#include <inttypes.h>
#include <string.h>

#include "base/limits/build/classic.h"
#include "base/limits/daemon.h"
#include "base/text/base64.h"

#define SHORT_ID "%.12s"
#define DIGEST_PREFIX "sha256:"
#define LOG_PIECE (32u << 10) /* bytes of a step's output in one message */

void classic_output_done(struct classic_output *out)
{
	buf_done(&out->held);
}

static void output_write(struct classic_output *out, const char *p, size_t n)
{
	out->begun = true;
	if (!out->broken && http_direct_write(out->connection, p, n, -1, 0, NULL) < 0) {
		out->broken = true;
		cancel_signal(out->cancel);
	}
}

/* Keeps a message of a quiet build. When the buffer is full, the older half is dropped. */
static void output_hold(struct classic_output *out, const struct buf *message)
{
	struct buf *held = &out->held;

	if (message->len > LIMIT_CLASSIC_QUIET_OUTPUT / 2)
		return;
	held->max = LIMIT_CLASSIC_QUIET_OUTPUT;
	if (held->len + message->len > held->max) {
		const char *end = strchr(held->p + held->len - held->max / 2 - 1, '\n');

		buf_shift(held, (size_t)(end + 1 - held->p));
	}
	(void)buf_join(held, message);
}

/* Sends `head`, then `n` bytes of `text` as a JSON string, then `tail`. */
static void output_message(struct classic_output *out, const char *head, const char *text, size_t n,
			   const char *tail)
{
	auto_buf message = BUF_INIT(LIMIT_HTTP_ANSWER);

	(void)buf_adds(&message, head);
	(void)json_quote(&message, text, n);
	if (buf_addf(&message, "%s\r\n", tail) < 0)
		return;
	if (out->quiet)
		output_hold(out, &message);
	else
		output_write(out, message.p, message.len);
}

__attribute__((format(printf, 2, 3))) static void output_print(struct classic_output *out,
							       const char *fmt, ...)
{
	auto_buf text = BUF_INIT(LIMIT_HTTP_ANSWER);
	va_list args;

	va_start(args, fmt);
	(void)buf_vaddf(&text, fmt, args);
	va_end(args);
	output_message(out, "{\"stream\":", buf_text(&text), text.len, "}");
}

static const char *digest_hex(const char *digest)
{
	return strchr(digest, ':') ? strchr(digest, ':') + 1 : digest;
}

/* ---- Progress ---- */

static void sink_vertex(void *arg, const struct build_vertex *v)
{
	struct classic_output *out = arg;

	if (!v->step || !v->started_ns)
		return;
	if (out->step != v->step) {
		out->step = v->step;
		output_print(out, "Step %u/%u : %s", v->step, v->n_steps, v->instruction);
		output_print(out, "\n");
	}
	if (!v->completed_ns || v->error)
		return;
	if (v->cached)
		output_print(out, " ---> Using cache\n");
	if (v->result)
		output_print(out, " ---> " SHORT_ID "\n", digest_hex(v->result));
}

/* Shows the downloads of layers, whose statuses are named after their digests, as a pull does. */
static void sink_status(void *arg, const struct build_vertex *v, const struct build_status *s)
{
	auto_free char *head = NULL;

	if (strncmp(s->name, DIGEST_PREFIX, strlen(DIGEST_PREFIX)) != 0)
		return;
	if (s->completed)
		head = xstrdup("{\"status\":\"Download complete\",\"progressDetail\":{},\"id\":");
	else
		head = xasprintf(
			"{\"status\":\"Downloading\",\"progressDetail\":{\"current\":%" PRId64
			",\"total\":%" PRId64 "},\"id\":",
			s->current, s->total);
	output_message(arg, head, digest_hex(s->name), strnlen(digest_hex(s->name), 12), "}");
}

static void sink_log(void *arg, const struct build_vertex *v, enum build_log_stream stream,
		     const void *p, size_t n)
{
	auto_buf text = BUF_INIT(2 * LOG_PIECE);
	bool red = stream == BUILD_STDERR;

	for (size_t at = 0; at < n; at += LOG_PIECE) {
		buf_reset(&text);
		(void)buf_adds(&text, red ? "\x1b[91m" : "");
		(void)buf_add(&text, (const char *)p + at, MIN_OF(n - at, LOG_PIECE));
		(void)buf_adds(&text, red ? "\x1b[0m" : "");
		output_message(arg, "{\"stream\":", text.p, text.len, "}");
	}
}

static void sink_warning(void *arg, const struct build_vertex *v, const struct build_warning *w)
{
	output_print(arg, "[Warning] %s\n", w->message);
}

struct build_sink classic_output_sink(struct classic_output *out)
{
	return (struct build_sink){sink_vertex, sink_status, sink_log, sink_warning, out};
}

int classic_output_trace(void *arg, const void *p, size_t n, struct err *e)
{
	auto_free char *text = base64_encode(p, n);

	output_message(arg, "{\"id\":\"moby.buildkit.trace\",\"aux\":", text, strlen(text), "}");
	return 0;
}

/* ---- The end ---- */

static const char *without_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : text;
}

/* Prints the familiar form of each name in a list with commas. */
static void output_tags(struct classic_output *out, const char *list)
{
	auto_free char *names = xstrdup(list);
	char *rest = NULL;

	for (const char *name = strtok_r(names, ",", &rest); name;
	     name = strtok_r(NULL, ",", &rest)) {
		const char *official = without_prefix(name, "docker.io/library/");

		output_print(out, "Successfully tagged %s\n",
			     strchr(official, '/') ? without_prefix(name, "docker.io/") : official);
	}
}

void classic_output_success(struct classic_output *out, const struct strmap *response)
{
	const char *id = strmap_get(response, "containerimage.config.digest");

	if (!id)
		return;
	if (out->quiet) {
		out->quiet = false;
		output_print(out, "%s\n", id);
		return;
	}
	output_message(out,
		       out->classic ? "{\"aux\":{\"ID\":"
				    : "{\"id\":\"moby.image.id\",\"aux\":{\"ID\":",
		       id, strlen(id), "}}");
	if (!out->classic)
		return;
	output_print(out, "Successfully built " SHORT_ID "\n", digest_hex(id));
	output_tags(out, str_or_empty(strmap_get(response, "image.name")));
}

/* Rewords BuildKit's message for a failed command, and keeps what follows the exit code. */
static void failure_reword(struct err *e)
{
	static const char before[] = "process \"";
	static const char after[] = "\" did not complete successfully: exit code: ";
	const char *at = strstr(e->msg, before), *end = at ? strstr(at, after) : NULL;
	auto_buf text = BUF_INIT(2 * ERR_MSG_MAX);

	if (!end)
		return;
	for (at += strlen(before); at < end; at++) {
		at += at[0] == '\\' && (at[1] == '"' || at[1] == '\\');
		(void)buf_addc(&text, *at);
	}
	(void)buf_addf(&text, "' returned a non-zero code: %s", end + strlen(after));
	(void)err_set(e, e->code, "The command '%s", buf_text(&text));
}

bool classic_output_failure(struct classic_output *out, const struct build_failure *failure,
			    struct err *e)
{
	auto_buf head = BUF_INIT(LIMIT_HTTP_ANSWER);

	if (!out->begun && !out->held.len && (!failure->text || e->code == -EINVAL))
		return false;
	out->quiet = false;
	for (const char *at = buf_text(&out->held), *end; (end = strchr(at, '\n')); at = end + 1)
		output_write(out, at, (size_t)(end + 1 - at));
	if (out->classic && failure->exit_code)
		failure_reword(e);
	(void)buf_adds(&head, "{\"errorDetail\":{");
	if (failure->exit_code)
		(void)buf_addf(&head, "\"code\":%d,", failure->exit_code);
	(void)buf_adds(&head, "\"message\":");
	(void)json_quote(&head, err_text(e), strlen(err_text(e)));
	(void)buf_adds(&head, "},\"error\":");
	output_message(out, buf_text(&head), err_text(e), strlen(err_text(e)), "}");
	return true;
}
