/*
 * Writing Prometheus's text format. See exposition.h.
 */
#include "api/metrics/exposition.h"

#include <inttypes.h>
#include <math.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/monitoring.h"
#include "base/mem.h"
#include "base/text/utf8.h"

#define INTEGER_MAX 9e15 /* a double represents all integers up to this */

/* Invalid UTF-8 would make Prometheus reject the whole scrape. */
void metric_label_add(struct buf *labels, const char *name, const char *value)
{
	auto_free char *cut = NULL, *valid = NULL;

	if (!str_is_set(value))
		return;
	cut = xstrndup(value, LIMIT_METRICS_LABEL);
	valid = utf8_repair(cut);
	(void)buf_addf(labels, "%s%s=\"", labels->len ? "," : "", name);
	for (const char *p = valid; *p;) {
		size_t plain = strcspn(p, "\\\"\n");

		(void)buf_add(labels, p, plain);
		p += plain;
		if (*p == '\n')
			(void)buf_adds(labels, "\\n");
		else if (*p)
			(void)buf_addf(labels, "\\%c", *p);
		p += *p != '\0';
	}
	(void)buf_addc(labels, '"');
}

void metric_header_write(struct buf *out, const struct metric *m)
{
	static const char *const types[] = {[METRIC_GAUGE] = "gauge",
					    [METRIC_COUNTER] = "counter",
					    [METRIC_HISTOGRAM] = "histogram"};

	(void)buf_addf(out, "# HELP %s %s\n# TYPE %s %s\n", m->name, m->help, m->name,
		       types[m->type]);
}

static void series_write(struct buf *out, const char *name, const char *suffix, const char *labels,
			 const char *more, double value)
{
	(void)buf_adds(out, name);
	(void)buf_adds(out, suffix);
	if (str_is_set(labels) || more) {
		(void)buf_addc(out, '{');
		(void)buf_adds(out, str_or_empty(labels));
		(void)buf_adds(out, str_is_set(labels) && more ? "," : "");
		(void)buf_adds(out, str_or_empty(more));
		(void)buf_addc(out, '}');
	}
	if (value > -INTEGER_MAX && value < INTEGER_MAX && value == (double)(int64_t)value)
		(void)buf_addf(out, " %" PRId64 "\n", (int64_t)value);
	else
		(void)buf_addf(out, " %.15g\n", value);
}

void metric_value_write(struct buf *out, const struct metric *m, const char *labels, double value)
{
	series_write(out, m->name, "", labels, m->label, value);
}

void metric_histogram_write(struct buf *out, const struct metric *m, const char *labels,
			    const struct histogram *h)
{
	uint64_t count = 0;

	for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++) {
		auto_free char *bound =
			xasprintf("le=\"%g\"", (double)histogram_bounds_ns[i] / NS_PER_SEC);

		count += h->counts[i];
		series_write(out, m->name, "_bucket", labels, bound, (double)count);
	}
	count += h->counts[HISTOGRAM_BOUNDS];
	series_write(out, m->name, "_bucket", labels, "le=\"+Inf\"", (double)count);
	series_write(out, m->name, "_sum", labels, NULL, h->sum_s);
	series_write(out, m->name, "_count", labels, NULL, (double)count);
}

static void metric_single(struct buf *out, const struct metric *m, double value)
{
	metric_header_write(out, m);
	metric_value_write(out, m, NULL, value);
}

void metric_gauge(struct buf *out, const char *name, const char *help, double value)
{
	metric_single(out, &(struct metric){name, METRIC_GAUGE, help, NULL}, value);
}

void metric_counter(struct buf *out, const char *name, const char *help, double value)
{
	metric_single(out, &(struct metric){name, METRIC_COUNTER, help, NULL}, value);
}

void metric_histogram(struct buf *out, const char *name, const char *help,
		      const struct histogram *h)
{
	const struct metric m = {name, METRIC_HISTOGRAM, help, NULL};

	metric_header_write(out, &m);
	metric_histogram_write(out, &m, NULL, h);
}

/* ---- Tables ---- */

double *metric_table_add(struct metric_table *t, const struct buf *labels)
{
	struct metric_row *row = LIST_ADD(&t->rows);

	row->labels = xstrdup(buf_text(labels));
	row->values = xcalloc(t->n_columns, sizeof *row->values);
	for (size_t i = 0; i < t->n_columns; i++)
		row->values[i] = NAN;
	return row->values;
}

bool metric_table_write(struct metric_table *t, struct buf *out, size_t enough)
{
	while (t->rows.n && t->column < t->n_columns) {
		const struct metric *m = &t->columns[t->column];
		const struct metric_row *row = &t->rows.v[t->row];

		if (out->len >= enough)
			return false;
		if (t->row == 0 && m->help)
			metric_header_write(out, m);
		if (!isnan(row->values[t->column]))
			metric_value_write(out, m, row->labels, row->values[t->column]);
		t->row = (t->row + 1) % t->rows.n;
		t->column += t->row == 0;
	}
	return true;
}

void metric_table_done(struct metric_table *t)
{
	LIST_EACH (row, &t->rows) {
		free(row->labels);
		free(row->values);
	}
	free(t->rows.v);
	*t = (struct metric_table){0};
}
