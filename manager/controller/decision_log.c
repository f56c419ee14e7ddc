/*
 * Formatting the controllers' decision log, one line per decision.
 */
#include "manager/controller/controller_impl.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/limits/daemon.h"
#include "base/mem.h"

/* Names a task like its container: "web.3.ID", or "web.NODE.ID" for a global service. */
static void task_name_write(const struct store *s, const struct task *t, struct buf *out)
{
	const struct service *svc = store_service(s, t->service);

	(void)buf_addf(out, "task %s.", svc ? svc->spec.name : t->service);
	if (t->global)
		(void)buf_addf(out, "%s.%s", str_or_empty(t->node), t->o.id);
	else
		(void)buf_addf(out, "%" PRIu64 ".%s", t->slot, t->o.id);
}

void decision_log_line(const struct controller_step *step, const struct object *o, const char *fmt,
		       ...)
{
	auto_buf line = BUF_INIT(LIMIT_LOG_LINE);
	char text[LIMIT_LOG_LINE / 2];
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	if (o->kind == KIND_TASK)
		task_name_write(step->store, (const struct task *)o, &line);
	else
		(void)buf_addf(&line, "%s %s", object_kind_name(o->kind),
			       object_name(o) ? object_name(o) : o->id);
	(void)buf_addf(&line, " %s", text);
	step->log_line(buf_text(&line));
}
