/*
 * The dates that a host's clock has shown. See date_history.h.
 */
#include "base/time/date_history.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"

/* A step is noticed after it has happened, so files may be dated this much before its span. */
#define NOTICE_NS (60 * NS_PER_SEC)
#define VALUE_MAX (INT64_MAX / 2) /* so that no sum overflows */

/* Joins the two shortest neighbours. The lower offset can only postpone a deletion. */
static void spans_merge(struct date_history *h)
{
	struct date_span *v = h->spans;
	size_t at = 1;

	for (size_t i = 2; i + 2 < h->n; i++)
		if (v[i + 2].start - v[i].start < v[at + 2].start - v[at].start)
			at = i;
	v[at].offset = MIN_OF(v[at].offset, v[at + 1].offset);
	h->n--;
	memmove(v + at + 1, v + at + 2, (h->n - at - 1) * sizeof *v);
}

bool date_history_advance(struct date_history *h, int64_t elapsed_ns, int64_t date_ns)
{
	int64_t offset;

	h->uptime += elapsed_ns;
	offset = date_ns - h->uptime;
	if (h->n && llabs(offset - h->spans[h->n - 1].offset) < LIMIT_CLOCK_STEP_S * NS_PER_SEC)
		return false;
	if (h->n == LIMIT_CLOCK_SPANS)
		spans_merge(h);
	h->spans[h->n++] = (struct date_span){h->uptime, offset};
	return true;
}

int64_t date_history_cutoff(const struct date_history *h, int64_t date_ns, int64_t age_ns)
{
	int64_t from = h->uptime - MIN_OF(age_ns, NS_SPAN_MAX), cutoff = date_ns - age_ns;

	for (size_t i = h->n; i-- > 0;) {
		const struct date_span *s = &h->spans[i];

		if (i == 0 || s->start <= from)
			return i + 1 == h->n ? cutoff : MIN_OF(cutoff, from + s->offset);
		cutoff = MIN_OF(cutoff, s->start + s->offset - NOTICE_NS);
	}
	return cutoff;
}

bool date_history_is_valid(const struct date_history *h)
{
	if (h->n == 0 || h->n > LIMIT_CLOCK_SPANS || h->uptime < 0 || h->uptime > NS_SPAN_MAX)
		return false;
	for (size_t i = 0; i < h->n; i++)
		if (h->spans[i].start < 0 || h->spans[i].start > h->uptime ||
		    h->spans[i].offset < -NS_SPAN_MAX || h->spans[i].offset > VALUE_MAX)
			return false;
	return true;
}
