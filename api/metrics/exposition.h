/*
 * Writing Prometheus's text format, version 0.0.4.
 *
 * The format requires all series of a metric to be adjacent. The metrics of containers, services
 * and nodes are therefore collected in a table, with a row for each object and a column for each
 * metric. The table is then written column by column, in pieces.
 */
#pragma once

#include "base/buf.h"
#include "base/histogram.h"
#include "base/table/table.h"

enum metric_type { METRIC_GAUGE, METRIC_COUNTER, METRIC_HISTOGRAM };

struct metric {
	const char *name;
	enum metric_type type;
	const char *help;  /* NULL in a table's column that continues the previous one's metric */
	const char *label; /* a constant label such as `state="ready"`, or NULL */
};

/* Appends `name="value"` to a list of labels. The value is escaped, and omitted if it is empty. */
void metric_label_add(struct buf *labels, const char *name, const char *value);

/* Writes the lines HELP and TYPE. */
void metric_header_write(struct buf *out, const struct metric *m);
/* Writes one series. `labels` may be NULL. */
void metric_value_write(struct buf *out, const struct metric *m, const char *labels, double value);
void metric_histogram_write(struct buf *out, const struct metric *m, const char *labels,
			    const struct histogram *h);

/* These write a metric that has one series without labels. */
void metric_gauge(struct buf *out, const char *name, const char *help, double value);
void metric_counter(struct buf *out, const char *name, const char *help, double value);
void metric_histogram(struct buf *out, const char *name, const char *help,
		      const struct histogram *h);

struct metric_row {
	char *labels;
	double *values; /* one for each column; NAN omits the series */
};

struct metric_table {
	const struct metric *columns;
	size_t n_columns;
	LIST_OF(struct metric_row) rows;
	size_t column, row; /* the next cell to write */
};
#define METRIC_TABLE(metrics) \
	((struct metric_table){.columns = (metrics), .n_columns = ARRAY_LEN(metrics)})

/* Adds a row and returns its values, which are all NAN. They stay in place as rows are added. */
double *metric_table_add(struct metric_table *t, const struct buf *labels);
/* Writes series until `out` has `enough` bytes. Returns true once the table is complete. */
bool metric_table_write(struct metric_table *t, struct buf *out, size_t enough);
void metric_table_done(struct metric_table *t);

/* The size of a buffer for one series' labels, of which there are at most eight. */
#define METRIC_LABELS BUF_INIT(16u << 10)
