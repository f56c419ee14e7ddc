/*
 * The tables of the usage history. See usage_history.h.
 */
#include "cli/swarm/usage_history.h"

#include <math.h>

#include "base/str.h"
#include "cli/call.h"
#include "cli/format/listing.h"
#include "cli/text.h"
#include "cli/views.h"

#define NO_SAMPLE "--"
#define ROWS "30"        /* for one object, at most; a day then has a row for each hour */
#define NOTED_GAP_S 60   /* a restart of a daemon takes less */
#define MESSAGE_WIDTH 50 /* of a deployment's message in a note */
#define NOTES_MAX (8u << 10)

/* The first three columns are the same in all tables. */
enum { COLUMN_ID, COLUMN_NAME, COLUMN_TIME };

static const struct column service_history_columns[] = {
	{"ID", "ID", false},
	{"Name", "NAME", true},
	{"Time", "TIME", true},
	{"Tasks", "TASKS", true},
	{"CPUPerc", "CPU %", true},
	{"CPUPeak", "TASK PEAK", true},
	{"MemUsage", "MEM USAGE", true},
	{"MemPeak", "TASK PEAK / LIMIT", true},
	{"NetIO", "NET I/O", true},
	{"BlockIO", "BLOCK I/O", true},
	{"Notes", "NOTES", true},
};
static const struct column node_history_columns[] = {
	{"ID", "ID", false},
	{"Name", "HOSTNAME", true},
	{"Time", "TIME", true},
	{"CPUPerc", "CPU %", true},
	{"CPUPeak", "PEAK", true},
	{"MemUsage", "MEM USAGE", true},
	{"MemPeak", "PEAK / TOTAL", true},
	{"DiskUsage", "DISK PEAK / TOTAL", true},
	{"NetIO", "NET I/O", true},
	{"BlockIO", "BLOCK I/O", true},
	{"Notes", "NOTES", true},
};
static const struct column route_history_columns[] = {
	{"ID", "ID", false},           {"Name", "ROUTE", true},
	{"Time", "TIME", true},        {"Requests", "REQUESTS", true},
	{"ClientErrors", "4XX", true}, {"ServerErrors", "5XX", true},
	{"Latency", "LATENCY", true},  {"LatencyPeak", "PEAK", true},
	{"Notes", "NOTES", true},
};

static const struct history_table {
	const char *kind;
	const struct column *columns;
	size_t n_columns;
} history_tables[] = {
	[HISTORY_NODE] = {"nodes", node_history_columns, ARRAY_LEN(node_history_columns)},
	[HISTORY_SERVICE] = {"services", service_history_columns,
			     ARRAY_LEN(service_history_columns)},
	[HISTORY_ROUTE] = {"routes", route_history_columns, ARRAY_LEN(route_history_columns)},
};

struct history_output {
	enum history_kind kind;
	struct listing listing;
	struct strs warnings;
	bool incomplete; /* a node is missing that may respond another time */
};

/* The values of a row: a summary, or one step of the series. */
struct row_values {
	const json_t *metrics;
	size_t step;
	bool follows_sample; /* an earlier step has samples */
};

/* Returns the value, or NAN if it is null. */
static double value_of(const struct row_values *v, const char *name)
{
	const json_t *value = json_object_get(v->metrics, name);

	if (json_is_array(value))
		value = json_array_get(value, v->step);
	return json_is_number(value) ? json_number_value(value) : (double)NAN;
}

static int64_t integer_of(const json_t *object, const char *name)
{
	return json_integer_value(json_object_get(object, name));
}

/* ---- Cells ---- */

static void cell_sizes(json_t *row, const char *name, double used, double max)
{
	char used_text[TEXT_SHORT], max_text[TEXT_SHORT];

	size_binary(used, used_text);
	size_binary(isnan(max) ? 0 : max, max_text);
	cell_format(row, name, "%s%s%s", used_text, isnan(max) ? "" : " / ",
		    isnan(max) ? "" : max_text);
}

static void cell_rates(json_t *row, const char *name, double in, double out)
{
	char in_text[TEXT_SHORT], out_text[TEXT_SHORT];

	size_human(in, 3, in_text);
	size_human(out, 3, out_text);
	cell_format(row, name, "%s/s / %s/s", in_text, out_text);
}

/* As in `docker stats`, 100% is one CPU. For a node it is all of its CPUs. */
static void usage_cells_set(json_t *row, enum history_kind kind, const struct row_values *v)
{
	const double capacity = value_of(v, "CPULimit");
	const double percent = kind == HISTORY_NODE && capacity > 0 ? 100 / capacity : 100;

	if (kind == HISTORY_SERVICE)
		cell_format(row, "Tasks", "%.*g", value_of(v, "Tasks") < 999 ? 3 : 6,
			    value_of(v, "Tasks"));
	else
		cell_sizes(row, "DiskUsage", value_of(v, "DiskUsed"), value_of(v, "DiskSize"));
	cell_format(row, "CPUPerc", "%.2f%%", percent * value_of(v, "CPU"));
	cell_format(row, "CPUPeak", "%.2f%%", percent * value_of(v, "CPUPeak"));
	cell_sizes(row, "MemUsage", value_of(v, "Memory"), (double)NAN);
	cell_sizes(row, "MemPeak", value_of(v, "MemoryPeak"), value_of(v, "MemoryLimit"));
	cell_rates(row, "NetIO", value_of(v, "NetworkRx"), value_of(v, "NetworkTx"));
	cell_rates(row, "BlockIO", value_of(v, "DiskRead"), value_of(v, "DiskWrite"));
}

static void route_cells_set(json_t *row, const struct row_values *v)
{
	static const char *const counts[] = {"Requests", "ClientErrors", "ServerErrors"};
	static const char *const times[] = {"Latency", "LatencyPeak"};

	for (size_t i = 0; i < ARRAY_LEN(counts); i++)
		cell_format(row, counts[i], "%.0f", value_of(v, counts[i]));
	for (size_t i = 0; i < ARRAY_LEN(times); i++)
		if (!isnan(value_of(v, times[i])))
			cell_format(row, times[i], "%.0fms", 1000 * value_of(v, times[i]));
}

/* ---- Notes ---- */

static void note_begin(struct buf *notes)
{
	(void)buf_adds(notes, notes->len ? ", " : "");
}

static void failures_note(struct buf *notes, int64_t crashes, int64_t kills)
{
	if (crashes) {
		note_begin(notes);
		(void)buf_addf(notes, "%lld crash%s", (long long)crashes, crashes == 1 ? "" : "es");
	}
	if (kills) {
		note_begin(notes);
		(void)buf_addf(notes, "%lld OOM kill%s", (long long)kills, kills == 1 ? "" : "s");
	}
}

static void deployment_note(struct buf *notes, const json_t *event)
{
	const char *commit = view_text(event, "Commit");
	auto_free char *message = text_cut(view_text(event, "Message"), MESSAGE_WIDTH);

	note_begin(notes);
	(void)buf_addf(notes, "%s (%.7s%s%s)", view_text(event, "Kind"), commit, *commit ? " " : "",
		       message);
}

/* Notes the events from `*next` on that happened before `end_s`, and advances `*next`. */
static void events_note(struct buf *notes, const json_t *events, size_t *next, int64_t end_s)
{
	int64_t crashes = 0, kills = 0, at_ns;
	const json_t *event;

	for (; (event = json_array_get(events, *next)); ++*next) {
		if (time_parse(view_text(event, "Time"), &at_ns) == 0 &&
		    at_ns / NS_PER_SEC >= end_s)
			break;
		if (str_same(view_text(event, "Kind"), "crash"))
			crashes += integer_of(event, "Count");
		else if (str_same(view_text(event, "Kind"), "oom"))
			kills += integer_of(event, "Count");
		else
			deployment_note(notes, event);
	}
	failures_note(notes, crashes, kills);
}

static void duration_note(struct buf *notes, const char *text, int64_t seconds)
{
	const int64_t minutes = (seconds + 30) / 60;

	note_begin(notes);
	(void)buf_adds(notes, text);
	if (minutes >= 60)
		(void)buf_addf(notes, "%lldh", (long long)(minutes / 60));
	if (minutes % 60)
		(void)buf_addf(notes, "%lldm", (long long)(minutes % 60));
	if (!minutes)
		(void)buf_addf(notes, "%llds", (long long)seconds);
}

/* ---- Rows ---- */

/*
 * Adds the row for the time from `start_s` to `end_s`. It may append to `notes`. Before the first
 * sample the subject may not have existed, so only later rows note the length of a gap.
 */
static void row_add(struct history_output *o, const json_t *subject, const struct row_values *v,
		    int64_t start_s, int64_t end_s, struct buf *notes)
{
	const double recorded_s = value_of(v, "Recorded");
	const bool has_gap = (double)(end_s - start_s) - recorded_s >= NOTED_GAP_S;
	json_t *row = listing_row(&o->listing);
	char time[TEXT_SHORT];

	time_local(start_s * NS_PER_SEC, time);
	cell_text(row, "ID", view_text(subject, "ID"));
	cell_text(row, "Name", view_text(subject, "Name"));
	cell_format(row, "Time", "%.*s", start_s % 60 ? 19 : 16, time);
	for (size_t i = COLUMN_TIME + 1; i < o->listing.n_columns; i++)
		cell_text(row, o->listing.columns[i].name, NO_SAMPLE);
	if (isnan(recorded_s) && v->follows_sample) {
		duration_note(notes, "no samples for ", end_s - start_s);
	} else if (isnan(recorded_s)) {
		note_begin(notes);
		(void)buf_adds(notes, "no samples");
	} else if (o->kind == HISTORY_ROUTE) {
		route_cells_set(row, v);
	} else {
		usage_cells_set(row, o->kind, v);
	}
	if (has_gap && v->follows_sample)
		duration_note(notes, "no samples for ", end_s - start_s - (int64_t)recorded_s);
	else if (has_gap)
		duration_note(notes, "samples cover ", (int64_t)recorded_s);
	cell_text(row, "Notes", buf_text(notes));
}

/* Adds a row for each step. Consecutive gaps share a row, up to one that has events. */
static void step_rows_add(struct history_output *o, const json_t *history)
{
	const json_t *events = json_object_get(history, "Events");
	const int64_t start_s = integer_of(history, "Start"), step_s = integer_of(history, "Step");
	struct row_values v = {.metrics = json_object_get(history, "Series")};
	const size_t n = json_array_size(json_object_get(v.metrics, "Recorded"));
	size_t next_event = 0;

	for (size_t end; v.step < n; v.step = end) {
		auto_buf notes = BUF_INIT(NOTES_MAX);

		end = v.step + 1;
		events_note(&notes, events, &next_event, start_s + (int64_t)end * step_s);
		while (end < n && isnan(value_of(&v, "Recorded")) &&
		       isnan(value_of(&(struct row_values){v.metrics, end, false}, "Recorded"))) {
			auto_buf later = BUF_INIT(NOTES_MAX);
			size_t peek = next_event;

			events_note(&later, events, &peek, start_s + (int64_t)(end + 1) * step_s);
			if (peek != next_event)
				break;
			end++;
		}
		row_add(o, history, &v, start_s + (int64_t)v.step * step_s,
			MIN_OF(start_s + (int64_t)end * step_s, integer_of(history, "End")),
			&notes);
		v.follows_sample |= !isnan(value_of(&v, "Recorded"));
	}
}

static int subject_order(const void *a, const void *b)
{
	return text_natural(view_text(*(json_t *const *)a, "Name"),
			    view_text(*(json_t *const *)b, "Name"));
}

static void summary_rows_add(struct history_output *o, const json_t *history)
{
	const json_t *items = json_object_get(history, "Items");
	const size_t n = json_array_size(items);
	auto_free json_t **sorted = xcalloc(n + 1, sizeof(json_t *));

	for (size_t i = 0; i < n; i++)
		sorted[i] = json_array_get(items, i);
	qsort(sorted, n, sizeof(json_t *), subject_order);
	for (size_t i = 0; i < n; i++) {
		const struct row_values v = {.metrics = json_object_get(sorted[i], "Summary")};
		auto_buf notes = BUF_INIT(NOTES_MAX);

		failures_note(&notes, integer_of(v.metrics, "Crashes"),
			      integer_of(v.metrics, "OOMKills"));
		row_add(o, sorted[i], &v, integer_of(history, "Start"), integer_of(history, "End"),
			&notes);
	}
}

/* ---- Requests ---- */

static void warning_add(struct history_output *o, const char *text)
{
	if (!strs_has(&o->warnings, text))
		strs_add(&o->warnings, text);
}

static void warnings_add(struct history_output *o, const json_t *history)
{
	static const char *const lasting[] = {"gap", "removed", NULL};
	const json_t *missing = json_object_get(history, "Missing");

	for (size_t i = 0; i < json_array_size(missing); i++) {
		warning_add(o, view_text(json_array_get(missing, i), "Message"));
		o->incomplete |=
			!str_is_one_of(view_text(json_array_get(missing, i), "Reason"), lasting);
	}
	if (json_is_true(json_object_get(history, "EventsOmitted")))
		warning_add(o, "the oldest events of this time are not shown");
}

/* Appends the path for a route, given as a host name or a URL. */
static void route_path_add(struct buf *path, const char *name)
{
	const char *scheme = strstr(name, "://"), *start = scheme ? scheme + 3 : name;
	auto_free char *host = xstrndup(start, strcspn(start, ":/"));

	path_add(path, "/usage/routes/history");
	path_query(path, "host", host);
	if (strchr(start, '/'))
		path_query(path, "path", strchr(start, '/'));
}

/* Appends the path for the object with this name, or for all if it is NULL. */
static int history_path_add(struct cli *c, enum history_kind kind, const char *name,
			    struct buf *path, struct err *e)
{
	auto_free char *self = NULL;

	if (!name) {
		path_add(path, "/usage/history");
		path_query(path, "kind", history_tables[kind].kind);
		return 0;
	}
	if (kind == HISTORY_NODE && str_same(name, "self") && node_self(c, &self, e) < 0)
		return e->code;
	if (kind == HISTORY_ROUTE)
		route_path_add(path, name);
	else
		path_add(path, "/usage/%/%/history", history_tables[kind].kind, self ? self : name);
	path_query(path, "points", ROWS);
	return 0;
}

static int history_get(struct cli *c, const struct flags *f, const char *name,
		       struct history_output *o, struct err *e)
{
	auto_buf path = CALL_PATH;
	json_t *history = NULL;

	if (history_path_add(c, o->kind, name, &path, e) < 0 ||
	    path_time(&path, f, "since", e) < 0 || path_time(&path, f, "until", e) < 0 ||
	    call_json(c, buf_text(&path), 0, &history, e) < 0)
		return e->code;
	if (name)
		step_rows_add(o, history);
	else
		summary_rows_add(o, history);
	warnings_add(o, history);
	json_decref(history);
	return 0;
}

int usage_history_print(struct cli *c, const struct flags *f, enum history_kind kind)
{
	const struct history_table *t = &history_tables[kind];
	auto_free struct column *columns = xmemdup(t->columns, t->n_columns * sizeof *columns);
	struct history_output o = {.kind = kind};
	struct err e = ERR_INIT;
	int rc = 0, status;

	columns[COLUMN_NAME].shown = f->n_args != 1;
	columns[COLUMN_TIME].shown = f->n_args > 0;
	listing_init(&o.listing, columns, t->n_columns, "ID");
	if (!f->n_args)
		rc = history_get(c, f, NULL, &o, &e);
	for (size_t i = 0; rc == 0 && i < f->n_args; i++)
		rc = history_get(c, f, f->args[i], &o, &e);
	status = rc < 0 ? cli_fail(c, &e) : listing_format(c, &o.listing, flag_text(f, "format"));
	(void)fflush(c->out);
	if (status == 0)
		call_warnings_print(c, &o.warnings);
	listing_done(&o.listing);
	strs_done(&o.warnings);
	return status ? status : o.incomplete;
}

int cli_proxy_stats(struct cli *c, const struct flags *f)
{
	return usage_history_print(c, f, HISTORY_ROUTE);
}
