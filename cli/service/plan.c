/*
 * `service plan`, and the output of all plans. See plan.h.
 */
#include "cli/service/plan.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/format/listing.h"
#include "cli/service/service_flags.h"
#include "cli/text.h"
#include "cli/views.h"
#include "model/wire/plan.h"

#define SHORT_ID 12

static void task_row(struct buf *out, const struct plan_task *t)
{
	const char *from = t->from_hostname ? t->from_hostname : t->from ? t->from : "-";
	const char *to = t->to_hostname ? t->to_hostname : t->to ? t->to : "-";

	if (t->slot)
		(void)buf_addf(out, "%" PRIu64, t->slot);
	else
		(void)buf_adds(out, "-");
	(void)buf_addf(out, "\t%s\t%.*s\t%s\t%s\t", plan_action_names[t->action], SHORT_ID,
		       t->task ? t->task : "-", from, to);
	columns_add(out, str_or_empty(t->err));
	(void)buf_addc(out, '\n');
}

static void service_print(struct cli *c, const struct plan_service *s)
{
	auto_buf rows = BUF_INIT(LIMIT_HTTP_ANSWER);

	(void)fprintf(c->out,
		      "Service %s: %s (%" PRIu64 " created, %" PRIu64 " replaced, %" PRIu64
		      " unchanged, %" PRIu64 " removed)\n",
		      s->name, strcmp(s->action, "none") == 0 ? "no changes" : s->action, s->create,
		      s->replace, s->stay, s->remove);
	if (s->waiting)
		(void)fprintf(c->out, "%" PRIu64 " of the new tasks would not fit on any node\n",
			      s->waiting);
	(void)buf_adds(&rows, "SLOT\tACTION\tTASK\tFROM\tTO\tERROR\n");
	LIST_EACH (t, &s->tasks)
		task_row(&rows, t);
	if (s->tasks.n)
		columns_print(c->out, buf_text(&rows));
	if (s->update_state)
		(void)fprintf(c->out, "Update: %s: %s\n", s->update_state,
			      str_or_empty(s->message));
	(void)fputc('\n', c->out);
}

static void report_print(struct cli *c, const struct plan_report *r, const char *apply)
{
	STRS_EACH (name, &r->rotated_secrets)
		(void)fprintf(c->out, "Secret %s: new content\n\n", name);
	STRS_EACH (name, &r->rotated_configs)
		(void)fprintf(c->out, "Config %s: new content\n\n", name);
	LIST_EACH (s, &r->services)
		service_print(c, s);
	if (r->truncated)
		(void)fprintf(c->out, "The task list is truncated.\n");
	if (!r->complete)
		(void)fprintf(c->out,
			      "The plan is incomplete: the simulation reached its step limit.\n");
	if (r->duration >= NS_PER_SEC)
		(void)fprintf(c->out,
			      "Delays and monitoring take %" PRId64
			      " seconds, plus the time that tasks take to start.\n",
			      (int64_t)(r->duration / NS_PER_SEC));
	(void)fprintf(c->out, "Check index: %" PRIu64 " (%s --check-index %" PRIu64 " ...)\n",
		      r->index, apply, r->index);
}

int plan_show(struct cli *c, const struct flags *f, const char *path, const struct buf *body,
	      const char *apply, struct err *e)
{
	const char *format = flag_text(f, "format");
	struct plan_report report = {0};
	int rc;

	if (format && strcmp(format, "json") != 0 && strcmp(format, "table") != 0)
		return err_set(e, -EINVAL, "--format must be table or json, not \"%s\"", format);
	rc = call_read(c, "POST", path, body, &plan_report_table, &report, e);
	if (rc == 0 && format && strcmp(format, "json") == 0) {
		auto_buf json = BUF_INIT(LIMIT_HTTP_ANSWER);

		(void)json_write(&plan_report_table, &report, &json);
		(void)fprintf(c->out, "%s\n", buf_text(&json));
	} else if (rc == 0) {
		report_print(c, &report, apply);
	}
	table_done(&plan_report_table, &report);
	return rc;
}

int cli_service_plan(struct cli *c, const struct flags *f)
{
	auto_free char *version = NULL;
	auto_buf path = CALL_PATH;
	auto_buf body = BUF_INIT(0);
	struct service_view s = {0};
	struct err e = ERR_INIT;
	int rc = service_update_body(c, f, &s, &body, &e);

	if (rc == 0) {
		version = xasprintf("%" PRIu64, s.s.o.version.index);
		path_add(&path, "/services/%/plan", s.s.o.id);
		path_query(&path, "version", version);
		if (flag_true(f, "rollback"))
			path_query(&path, "rollback", "previous");
		rc = plan_show(c, f, buf_text(&path), &body, "shoal service update", &e);
	}
	table_done(&service_view_table, &s);
	return rc < 0 ? cli_fail(c, &e) : 0;
}
