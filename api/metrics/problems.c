/*
 * The metrics of the swarm's problems.
 *
 * The leader exports them, and so does a manager without a quorum, whose only problem that is.
 */
#include "api/metrics/metrics_impl.h"
#include "base/mem.h"
#include "manager/manager_problems.h"

struct problem_metrics {
	const struct api_metrics *metrics;
	struct problem_scan *scan;
	struct problem_list list;
};

struct problem_metrics *problem_metrics_new(const struct api_metrics *m)
{
	struct problem_metrics *p;

	if (!m->manager ||
	    (!manager_is_leading(m->manager) && manager_readable(m->manager, NULL) == 0))
		return NULL;
	p = xcalloc(1, sizeof *p);
	p->metrics = m;
	p->scan = swarm_problems(m->manager,
				 &(struct problem_query){.sink = problem_list_sink(&p->list)});
	return p;
}

static void problem_series_write(const struct problem_list *l, struct buf *out)
{
	static const struct metric total = {"shoal_problems", METRIC_GAUGE,
					    "Open problems by severity.", NULL};
	static const struct metric each = {"shoal_problem", METRIC_GAUGE,
					   "1 for each problem that `shoal status` lists.", NULL};

	metric_header_write(out, &total);
	metric_value_write(out, &total, "severity=\"critical\"", (double)l->critical);
	metric_value_write(out, &total, "severity=\"warning\"", (double)l->warnings);
	metric_header_write(out, &each);
	LIST_EACH (p, &l->problems) {
		auto_buf labels = METRIC_LABELS;

		metric_label_add(&labels, "id", p->id);
		metric_label_add(&labels, "code", p->code);
		metric_label_add(&labels, "severity", problem_severity_names[p->severity]);
		metric_label_add(&labels, "kind", p->kind);
		metric_label_add(&labels, "name", p->name);
		metric_label_add(&labels, "stack", p->stack);
		metric_label_add(&labels, "reason", p->reason);
		metric_value_write(out, &each, buf_text(&labels), 1);
	}
}

bool problem_metrics_write(struct problem_metrics *p, struct buf *out)
{
	const struct manager *m = p->metrics->manager;

	if (p->scan && !problem_scan_step(p->scan, m ? manager_usage(m) : NULL))
		return false;
	problem_series_write(&p->list, out);
	return true;
}

void problem_metrics_free(struct problem_metrics *p)
{
	if (!p)
		return;
	problem_scan_free(p->scan);
	table_done(&problem_list_table, &p->list);
	free(p);
}
