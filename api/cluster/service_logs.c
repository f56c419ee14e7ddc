/*
 * GET /services/{id}/logs and GET /tasks/{id}/logs.
 *
 * Entries from all nodes are streamed as they arrive, framed like a container's logs. With
 * ?details=1, each entry names its node, service and task, next to the log's own attributes. Logs
 * that could not be fetched are reported in an error frame at the end.
 */
#include <string.h>

#include "api/cluster/log_reading.h"
#include "api/container/containers.h"
#include "base/limits/container.h"
#include "base/mem.h"

static void reading_free(void *state)
{
	struct reading *f = state;

	log_out_done(&f->out);
	free(f);
}

static void reading_gone(struct api_req *r)
{
	struct reading *f = api_req_state(r);

	if (f->logs)
		service_logs_close(TAKE_PTR(f->logs));
	log_out_abort(&f->out);
}

/* Returns the sorted attributes. Neither a label nor a node can replace the IDs among them. */
static char *entry_details(const struct service_log_entry *entry)
{
	const char *own = str_or_empty(entry->details);
	auto_free char *copy =
		xstrndup(own, MIN_OF(strcspn(own, " \n"), (size_t)LIMIT_LOG_ATTRIBUTES * 3));
	CLEANUP(strmap_done) struct strmap all = {0};
	struct buf ret = BUF_INIT((size_t)LIMIT_LOG_ATTRIBUTES * 4);

	for (char *rest = copy, *value; (value = strsep(&rest, ","));) {
		const char *key = strsep(&value, "=");

		if (value)
			strmap_set(&all, key, value);
	}
	strmap_set(&all, "com.docker.swarm.node.id", entry->node);
	strmap_set(&all, "com.docker.swarm.service.id", entry->service);
	strmap_set(&all, "com.docker.swarm.task.id", entry->task);
	LIST_EACH (pair, &all)
		(void)buf_addf(&ret, "%s%s=%s", ret.len ? "," : "", pair->key, pair->value);
	return buf_take(&ret);
}

static bool logs_on_entry(void *arg, const struct service_log_entry *entry)
{
	struct reading *f = arg;
	auto_free char *details = f->details ? entry_details(entry) : NULL;

	log_out_entry(&f->out, entry->stream, entry->time_ns, details, entry->text, entry->n);
	return log_out_flush(&f->out);
}

void reading_end(struct reading *f)
{
	service_logs_close(TAKE_PTR(f->logs));
	if (log_out_flush(&f->out))
		log_out_end(&f->out);
}

static void logs_on_end(void *arg, const char *missing)
{
	struct reading *f = arg;

	if (missing) {
		auto_free char *why =
			xasprintf("warning: incomplete log stream. some logs could not "
				  "be retrieved for the following reasons: %s",
				  missing);

		log_out_error(&f->out, why);
	}
	reading_end(f);
}

static void logs_on_drain(struct http_stream *st, void *data)
{
	struct reading *f = data;

	if (!log_out_flush(&f->out))
		return;
	if (f->logs)
		service_logs_resume(f->logs);
	else
		log_out_end(&f->out);
}

struct reading *reading_new(struct api_req *r, struct manager *m, bool tty)
{
	struct reading *f = xcalloc(1, sizeof *f);

	f->manager = m;
	f->token = r->token;
	log_out_init(&f->out, tty, query_bool(r->query, "timestamps", false));
	f->details = query_bool(r->query, "details", false);
	api_req_own(r, f, reading_gone, reading_free);
	return f;
}

void reading_reply(struct api_req *r, struct reading *f, const char *type)
{
	f->out.stream = http_reply_stream(r->http, 200, type, 0);
	http_stream_on_drain(f->out.stream, logs_on_drain, f);
}

static int options_read(struct api_req *r, struct service_logs_options *ret)
{
	struct engine_logs_options o;
	int rc = containers_logs_options(r, &o, &r->err);

	if (rc == 0 && !o.out && !o.err)
		rc = err_set(&r->err, -EINVAL,
			     "Bad parameters: you must choose at least one stream");
	if (rc < 0)
		return rc;
	*ret = (struct service_logs_options){.follow = query_bool(r->query, "follow", false),
					     .out = o.out,
					     .err = o.err,
					     .tail = o.tail,
					     .since_ns = o.since_ns,
					     .until_ns = o.until_ns,
					     .token = r->token};
	return 0;
}

static bool is_tty(const struct task_spec *t)
{
	return t && t->container && t->container->tty;
}

static void logs_begin(struct api_req *r, struct manager *m, const char *service, const char *task,
		       bool tty)
{
	static const struct service_logs_ops ops = {.entry = logs_on_entry, .end = logs_on_end};
	struct service_logs_options options;
	struct reading *f;

	if (options_read(r, &options) < 0) {
		api_reply_error(r, &r->err);
		return;
	}
	f = reading_new(r, m, tty);
	f->logs = service_logs(m, service, task, &options, &ops, f, &r->err);
	if (!f->logs) {
		api_reply_error(r, &r->err);
		return;
	}
	reading_reply(r, f, containers_stream_type(r, tty));
}

void service_logs_ready(struct api_req *r, struct manager *m)
{
	const struct service *s = api_find(r, m, KIND_SERVICE);

	if (s)
		logs_begin(r, m, s->o.id, NULL, is_tty(&s->spec.task));
}

void task_logs_ready(struct api_req *r, struct manager *m)
{
	const struct store *store = manager_store(m);
	const struct template *tpl;
	const struct task *t = api_find(r, m, KIND_TASK);

	if (!t)
		return;
	tpl = store_template(store, t->service, t->template_version);
	logs_begin(r, m, NULL, t->o.id, tpl && is_tty(&tpl->spec));
}
