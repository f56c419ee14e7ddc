/*
 * `logs` and `events`: both print a stream until it ends or the user interrupts it.
 */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/call.h"
#include "cli/container/demux.h"
#include "cli/container/logs.h"
#include "cli/format/template.h"
#include "cli/json_lines.h"
#include "cli/text.h"

struct tty_view {
	bool tty;
};
static const struct field tty_fields[] = {FIELD_BOOL(struct tty_view, 0, tty, "Tty", 0)};
static TABLE_DEFINE(tty_view, tty_fields);

struct shown_view {
	char *id;
	struct tty_view config;
};
static const struct field shown_fields[] = {
	FIELD_STR(struct shown_view, 0, id, "Id", 0),
	FIELD_OBJ(struct shown_view, 0, config, "Config", 0, tty_view)};
static TABLE_DEFINE(shown_view, shown_fields);

/* logs */

struct log_sink {
	struct demux demux;
	struct err e;
};

static int log_take(const void *p, size_t n, void *data)
{
	struct log_sink *s = data;

	return demux_take(&s->demux, p, n, &s->e);
}

int logs_query(struct buf *path, const struct flags *f, struct err *e)
{
	if (flag_true(f, "follow"))
		path_query(path, "follow", "1");
	if (flag_true(f, "timestamps"))
		path_query(path, "timestamps", "1");
	if (flag_is_set(f, "tail"))
		path_query(path, "tail", flag_text(f, "tail"));
	if (path_time(path, f, "since", e) < 0)
		return e->code;
	return path_time(path, f, "until", e);
}

static int logs_path(struct buf *path, const struct flags *f, const char *id, struct err *e)
{
	path_add(path, "/containers/%/logs?stdout=1&stderr=1", id);
	if (flag_true(f, "details"))
		path_query(path, "details", "1");
	return logs_query(path, f, e);
}

int cli_logs(struct cli *c, const struct flags *f)
{
	auto_buf inspect_path = CALL_PATH;
	auto_buf path = CALL_PATH;
	struct log_sink sink = {.demux = {.out = c->out, .err = c->err}, .e = ERR_INIT};
	struct shown_view shown = {0};
	struct err e = ERR_INIT;
	int rc;

	path_add(&inspect_path, "/containers/%/json", f->args[0]);
	rc = call_get(c, buf_text(&inspect_path), &shown_view_table, &shown, &e);
	if (rc == 0)
		rc = logs_path(&path, f, shown.id, &e);
	sink.demux.raw = shown.config.tty;
	table_done(&shown_view_table, &shown);
	if (rc == 0)
		rc = call_stream(c, buf_text(&path), log_take, &sink, &e);
	if (rc < 0)
		return cli_fail(c, sink.e.code ? &sink.e : &e);
	return 0;
}

/* events */

struct event_sink {
	struct cli *c;
	const char *format;
};

/* Prints "2026-01-02T15:04:05.000000000+01:00 container start ID (image=web:1, name=web)". */
static void event_line(struct cli *c, const json_t *event)
{
	json_t *actor = json_object_get(event, "Actor");
	json_t *attributes = json_object_get(actor, "Attributes");
	const char *type = json_string_value(json_object_get(event, "Type"));
	const char *action = json_string_value(json_object_get(event, "Action"));
	const char *id = json_string_value(json_object_get(actor, "ID"));
	auto_free const char **keys = xcalloc(json_object_size(attributes) + 1, sizeof *keys);
	auto_free char *plain = NULL;
	char when[TEXT_SHORT];
	const char *key, *sign = " (";
	json_t *value;
	size_t n = 0;

	time_local_rfc(json_integer_value(json_object_get(event, "timeNano")), when);
	plain = text_plain(str_or_empty(action), ""); /* may contain an exec's command line */
	(void)fprintf(c->out, "%s %s %s %s", when, str_or_empty(type), plain, str_or_empty(id));
	json_object_foreach (attributes, key, value)
		keys[n++] = key;
	if (n)
		qsort(keys, n, sizeof *keys, str_order);
	for (size_t i = 0; i < n; i++, sign = ", ") {
		const char *text = json_string_value(json_object_get(attributes, keys[i]));
		auto_free char *name = text_plain(keys[i], "");
		auto_free char *shown = text_plain(str_or_empty(text), "");

		(void)fprintf(c->out, "%s%s=%s", sign, name, shown);
	}
	(void)fprintf(c->out, "%s\n", n ? ")" : "");
}

static int event_print(const json_t *event, void *arg, struct err *e)
{
	const struct event_sink *s = arg;
	auto_buf b = BUF_INIT(LIMIT_HTTP_ANSWER);

	if (!s->format || !*s->format) {
		event_line(s->c, event);
	} else {
		if (template_run(s->format, event, &b, e) < 0)
			return e->code;
		(void)fprintf(s->c->out, "%s\n", buf_text(&b));
	}
	return 0;
}

int cli_events(struct cli *c, const struct flags *f)
{
	auto_buf path = CALL_PATH;
	struct event_sink sink = {.c = c, .format = flag_text(f, "format")};
	struct err e = ERR_INIT;
	int rc;

	if (sink.format && strcmp(sink.format, "json") == 0)
		sink.format = "{{json .}}";
	path_add(&path, "/events");
	rc = path_time(&path, f, "since", &e);
	if (rc == 0)
		rc = path_time(&path, f, "until", &e);
	if (rc == 0)
		rc = path_filters(&path, flag_list(f, "filter"), NULL, NULL, &e);
	if (rc == 0)
		rc = json_lines_get(c, buf_text(&path), event_print, &sink, &e);
	return rc < 0 ? cli_fail(c, &e) : 0;
}
