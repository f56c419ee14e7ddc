/*
 * Parsing, validation and field tables for autoscaling. See autoscale.h.
 */
#include "model/value/autoscale.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/limits/swarm/autoscale.h"
#include "base/mem.h"
#include "model/value/exposition.h"
#include "model/value/labels.h"

#define NANO_CPUS_PERCENT 10000 /* nano-CPUs in a thousandth of a percent */

bool autoscale_is_set(const struct strmap *labels)
{
	return strmap_get(labels, AUTOSCALE_MAX_LABEL) != NULL;
}

bool autoscale_differs(const struct strmap *a, const struct strmap *b)
{
	for (const struct label *l = label_table; l->name; l++) {
		const char *x, *y;

		if (!label_is_below(l->name, AUTOSCALE_LABEL))
			continue;
		x = strmap_get(a, l->name);
		y = strmap_get(b, l->name);
		if (!x != !y || (x && strcmp(x, y) != 0))
			return true;
	}
	return false;
}

static bool path_is_valid(const char *path)
{
	size_t n = strlen(path);

	if (path[0] != '/' || n > LIMIT_METRIC_TEXT)
		return false;
	for (size_t i = 0; i < n; i++)
		if (path[i] <= ' ' || path[i] > '~')
			return false;
	return true;
}

static int metric_read(const struct strmap *labels, struct autoscale *a, struct err *e)
{
	struct metric_selector parsed = {0};

	a->metric = label_text(labels, AUTOSCALE_METRIC_LABEL);
	a->path = label_text(labels, AUTOSCALE_PATH_LABEL);
	if (!a->metric)
		return 0;
	if (metric_selector_read(a->metric, &parsed, e) < 0)
		return err_wrap(e, "label " AUTOSCALE_METRIC_LABEL);
	metric_selector_done(&parsed);
	if (!path_is_valid(a->path))
		return err_set(e, -EINVAL,
			       "label " AUTOSCALE_PATH_LABEL
			       ": \"%.40s\" is not a valid path: it must begin with '/', contain "
			       "no spaces and have at most %d characters",
			       a->path, LIMIT_METRIC_TEXT);
	a->port = (uint32_t)label_number(labels, AUTOSCALE_PORT_LABEL);
	a->target[AUTOSCALE_METRIC] = label_number(labels, AUTOSCALE_TARGET_LABEL);
	if (!a->port || !a->target[AUTOSCALE_METRIC])
		return err_set(e, -EINVAL,
			       "label " AUTOSCALE_METRIC_LABEL " also requires the label %s",
			       a->port ? AUTOSCALE_TARGET_LABEL : AUTOSCALE_PORT_LABEL);
	return 0;
}

int autoscale_read(const struct strmap *labels, struct autoscale *ret, struct err *e)
{
	int64_t cpu = label_number(labels, AUTOSCALE_CPU_LABEL);
	struct autoscale a = {
		.min = (uint64_t)label_number(labels, AUTOSCALE_MIN_LABEL),
		.max = (uint64_t)label_number(labels, AUTOSCALE_MAX_LABEL),
		.target[AUTOSCALE_MEMORY] = label_number(labels, AUTOSCALE_MEMORY_LABEL),
		.window_ns = label_number(labels, AUTOSCALE_WINDOW_LABEL),
		.up_window_ns = label_number(labels, AUTOSCALE_UP_WINDOW_LABEL),
		.tolerance = (uint32_t)label_number(labels, AUTOSCALE_TOLERANCE_LABEL),
	};

	if (label_family_check(labels, AUTOSCALE_LABEL, e) < 0 || metric_read(labels, &a, e) < 0)
		return -EINVAL;
	if (cpu > 1000000LL * 1000)
		return err_set(e, -EINVAL,
			       "label " AUTOSCALE_CPU_LABEL
			       ": \"%.40s\" percent of one processor is "
			       "more than a task can use",
			       label_text(labels, AUTOSCALE_CPU_LABEL));
	a.target[AUTOSCALE_CPU] = cpu * NANO_CPUS_PERCENT;
	if (a.min > a.max)
		return err_set(e, -EINVAL,
			       "label " AUTOSCALE_MIN_LABEL ": %" PRIu64
			       " is greater than " AUTOSCALE_MAX_LABEL ", %" PRIu64,
			       a.min, a.max);
	if (!a.target[AUTOSCALE_CPU] && !a.target[AUTOSCALE_MEMORY] && !a.target[AUTOSCALE_METRIC])
		return err_set(e, -EINVAL,
			       "label " AUTOSCALE_MAX_LABEL
			       ": no scaling target is set: add " AUTOSCALE_CPU_LABEL
			       ", " AUTOSCALE_MEMORY_LABEL " or " AUTOSCALE_METRIC_LABEL);
	*ret = a;
	return 0;
}

int autoscale_check(const struct strmap *labels, struct err *e)
{
	return autoscale_read(labels, &(struct autoscale){0}, e);
}

uint64_t autoscale_clamp(const struct autoscale *a, uint64_t replicas)
{
	return replicas == 0 ? 0 : MIN_OF(MAX_OF(replicas, a->min), a->max);
}

const char *autoscale_kind_name(enum autoscale_kind kind)
{
	static const char *const kinds[] = {"cpu", "memory", "metric"};

	return kinds[kind];
}

/* Appends thousandths as a decimal without trailing zeros. */
static void thousandths_text(int64_t n, struct buf *ret)
{
	int64_t rest = n % 1000;

	buf_addf(ret, "%" PRId64, n / 1000);
	if (rest) {
		char digits[8];
		int len = snprintf(digits, sizeof digits, "%03" PRId64, rest);

		while (digits[len - 1] == '0')
			digits[--len] = '\0';
		buf_addf(ret, ".%s", digits);
	}
}

void autoscale_value_text(enum autoscale_kind kind, int64_t value, struct buf *ret)
{
	switch (kind) {
	case AUTOSCALE_CPU: /* round to one decimal place */
		thousandths_text((value / NANO_CPUS_PERCENT + 50) / 100 * 100, ret);
		buf_adds(ret, "%");
		break;
	case AUTOSCALE_MEMORY:
		thousandths_text(value / 1048576 * 1000 + value % 1048576 * 1000 / 1048576, ret);
		buf_adds(ret, "MiB");
		break;
	default:
		thousandths_text(value, ret);
	}
}

#define T struct task_load
static const struct field task_load_fields[] = {
	FIELD_STR(T, 1, task, NULL, 0),
	FIELD_OPT_I64(T, 2, value[AUTOSCALE_CPU], NULL, 0),
	FIELD_OPT_I64(T, 3, value[AUTOSCALE_MEMORY], NULL, 0),
	FIELD_OPT_I64(T, 4, value[AUTOSCALE_METRIC], NULL, 0),
	FIELD_STR(T, 5, error, NULL, 0),
};
#undef T
TABLE_DEFINE(task_load, task_load_fields, TABLE_REST(task_load));

#define T struct autoscale_status
static const struct field autoscale_status_fields[] = {
	FIELD_U64(T, 1, requested, "Asked", 0),        FIELD_TIME(T, 2, decided, "DecidedAt", 0),
	FIELD_U64(T, 3, from, "From", FIELD_OMIT),     FIELD_U64(T, 4, to, "To", FIELD_OMIT),
	FIELD_STR(T, 5, reason, "Reason", FIELD_OMIT), FIELD_U64(T, 6, wanted, NULL, 0),
	FIELD_STR(T, 7, unmeasured, NULL, 0),
};
#undef T
TABLE_DEFINE(autoscale_status, autoscale_status_fields, TABLE_REST(autoscale_status));

#define T struct autoscale_gauge
static const struct field autoscale_gauge_fields[] = {
	FIELD_STR(T, 1, name, "Name", 0),
	FIELD_STR(T, 2, value, "Value", 0),
	FIELD_STR(T, 3, target, "Target", 0),
	FIELD_U64(T, 4, tasks, "Tasks", 0),
};
#undef T
TABLE_DEFINE(autoscale_gauge, autoscale_gauge_fields, TABLE_REST(autoscale_gauge));

#define T struct autoscale_view
static const struct field autoscale_view_fields[] = {
	FIELD_U64(T, 1, min, "Min", 0),
	FIELD_U64(T, 2, max, "Max", 0),
	FIELD_U64(T, 3, replicas, "Replicas", 0),
	FIELD_U64(T, 4, wanted, "Wanted", 0),
	FIELD_U64(T, 5, starting, "Coming", 0),
	FIELD_U64(T, 6, missing, "Missing", 0),
	FIELD_LIST(T, 7, gauges, "Gauges", 0, autoscale_gauge),
	FIELD_STR(T, 8, state, "State", 0),
	FIELD_TIME(T, 9, next, "Next", FIELD_OMIT),
	FIELD_PTR(T, 10, last, "Last", FIELD_OMIT, autoscale_status),
};
#undef T
TABLE_DEFINE(autoscale_view, autoscale_view_fields, TABLE_REST(autoscale_view));
