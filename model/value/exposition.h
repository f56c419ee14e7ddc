/*
 * A parser for the Prometheus text format.
 *
 * It sums the samples of one metric in an application's metrics page, for agent/engine/scrape.c.
 * It reads version 0.0.4, and OpenMetrics where the two agree. Input is parsed incrementally, with
 * limits on line length, line count and total size.
 */
#pragma once

#include "base/table/table.h"

/* NAME or NAME{label="value",...}. Selects the samples that have at least these labels. */
struct metric_selector {
	char *name;
	struct strmap labels;
};
/* Parses a selector. Returns 0 or -EINVAL. On success, free `ret` with metric_selector_done(). */
int metric_selector_read(const char *text, struct metric_selector *ret, struct err *e);
void metric_selector_done(struct metric_selector *s);

struct exposition {
	const struct metric_selector *selector; /* borrowed */
	struct buf line;                        /* the incomplete current line */
	size_t bytes, lines;
	size_t samples; /* how many samples are in `sum` */
	double sum;
	bool counter; /* the metric only increases, except across restarts */
};

void exposition_init(struct exposition *x, const struct metric_selector *selector);
void exposition_done(struct exposition *x);
/* Parses more input. Returns 0, -EINVAL if it is malformed, or -EMSGSIZE if it exceeds a limit. */
int exposition_feed(struct exposition *x, const char *p, size_t n, struct err *e);
/*
 * Ends the input and stores the sum, in thousandths, in `ret`. Returns -ENOENT if no sample
 * matched, and -ERANGE unless the result is between 0 and LIMIT_METRIC_VALUE.
 */
int exposition_end(struct exposition *x, int64_t *ret, struct err *e);
