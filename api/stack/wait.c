/*
 * Waiting for the services of a stack after a change.
 *
 * The waiter polls the local store and applies model/service/service_progress.h to each service. It
 * ends when all services have converged, or when one has failed and any rollback on failure has
 * ended. A client that asks for details gets all that `shoal stack deploy` prints.
 */
#include <string.h>

#include "agent/engine/engine.h"
#include "api/error.h"
#include "api/heartbeat.h"
#include "api/stack/change.h"
#include "base/clock.h"
#include "base/limits/progress.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/timer.h"
#include "manager/manager_problems.h"
#include "manager/manager_stack.h"
#include "model/service/blame.h"
#include "model/service/service_progress.h"
#include "model/service/task_error.h"

#define POLL_MS 100
#define POLL_SHARE 20               /* a waiter takes at most this part of the event loop's time */
#define VERDICT_RESERVE (64u << 10) /* bytes of the client's queue that progress leaves free */
#define VERDICT_WARNINGS 32         /* so that they fit into that reserve */

struct awaited_service {
	struct service_progress progress;
	char *task_error;         /* why one of its tasks is not ready, or NULL */
	char *sent;               /* its last state that the client has got, as JSON */
	struct image_pins images; /* that it had before the change */
	bool reported;            /* that state is its last */
};

struct stack_waiter {
	struct stack_change *change;
	struct timer timer;
	struct http_stream *stream; /* NULL with ?progress=0 */
	LIST_OF(struct awaited_service) services;
	int64_t readable_at;
	int64_t failed_at; /* when a failure was first seen, or 0 */
	bool details;      /* see PROGRESS_DETAILS_HEADER */
	bool changes;      /* the request has created or updated a service */
};

static void waiter_closed(struct timer *timer)
{
	struct stack_waiter *w = timer->data;

	LIST_EACH (a, &w->services) {
		service_progress_done(&a->progress);
		free(a->task_error);
		free(a->sent);
		table_done(&image_pins_table, &a->images);
	}
	free(w->services.v);
	free(w);
}

/* The waiter is freed in a later iteration of the event loop. */
static void waiter_close(struct stack_waiter *w)
{
	w->change->waiter = NULL;
	timer_close_then(&w->timer, waiter_closed);
}

void stack_wait_cancel(struct stack_waiter *w)
{
	waiter_close(w);
	if (w->stream)
		http_stream_abort(w->stream);
	else
		api_reply_fail(w->change->r, -EINPROGRESS,
			       "stack %s was deployed, but this manager has lost contact with the "
			       "swarm: repeat the request to get the verdict",
			       w->change->request.name);
}

/* ---- One service ---- */

static bool waiter_node_is_up(const char *id, void *store)
{
	const struct node *n = id ? store_node(store, id) : NULL;

	return n && n->status.state != NODE_DOWN;
}

static int64_t service_deadline(const struct stack_change *c, const struct store *store,
				const struct service *s)
{
	const int64_t *swarm = store_cluster(store)->spec.orchestration.progress_deadline;

	return c->timeout_s >= 0 ? c->timeout_s * NS_PER_SEC
				 : service_progress_deadline(swarm ? *swarm : 0, s);
}

static void service_problems_check(const struct stack_waiter *w, const struct store *store,
				   struct service_progress *p, int64_t wall_ns)
{
	struct problem_list list = {0};

	service_problems(store, store_service(store, p->id), wall_ns, &list);
	service_progress_problems_take(p, &list, w->changes);
	table_done(&problem_list_table, &list);
}

static bool pins_share_platform(const struct image_pins *a, const struct image_pins *b)
{
	LIST_EACH (pin, &a->all)
		if (image_pins_find(b, str_or_empty(pin->platform)))
			return true;
	return false;
}

/* Only the first service that is not done has a deadline, because the others may depend on it. */
static void service_poll(const struct stack_waiter *w, struct manager *m, struct awaited_service *a,
			 bool first)
{
	const struct store *store = manager_store(m);
	struct service_progress *p = &a->progress;
	const struct service *s = store_service(store, p->id);
	struct service shown; /* shallow copy */
	struct verdict_input in = {.service = &shown,
				   .node_is_up = waiter_node_is_up,
				   .data = (void *)(uintptr_t)store,
				   .now_ns = clock_mono_ns(),
				   .wall_ns = w->change->result.time};
	auto_free struct task *tasks = NULL; /* shallow copies */
	const struct template *template;
	const struct task *t;
	struct store_walk walk;

	if (!s || s->pending_delete || !access_sees(w->change->r->token, store, &s->o)) {
		service_progress_removed(p);
		return;
	}
	shown = *s;
	if (!service_deployment(s))
		shown.deployment = NULL;
	template = store_template(store, s->o.id, s->template_version);
	in.image_check = template && template->image_check && template->images.all.n;
	in.tasks = tasks = xcalloc(store_service_task_count(store, s->o.id) + 1, sizeof *tasks);
	for (store_walk_service_tasks(&walk, store, s->o.id); (t = store_walk_next(&walk));)
		if (service_canary(s) ||
		    (!task_is_canary(t) && service_task_is_current(store, s, t)))
			tasks[in.n_tasks++] = *t;
	p->verdict.deadline = first ? service_deadline(w->change, store, s) : 0;
	(void)service_progress_take(p, &in);
	/* A return to an earlier template also raises the image's revision, so the pins decide. */
	if (template && pins_share_platform(&a->images, &template->images))
		p->new_image = image_pins_differ(&a->images, &template->images);
	if (w->details)
		service_progress_notice(p, &in);
	t = p->verdict.task ? store_task(store, p->verdict.task) : NULL;
	str_set(&a->task_error, t ? task_error(&t->status) : NULL);
	if (service_progress_needs_problems(p))
		service_problems_check(w, store, p, world_wall_ns(manager_world(m)));
	for (const struct awaited_service *d = w->services.v; p->verdict.dependencies.n && d < a;
	     d++)
		service_progress_hold(p, &d->progress);
}

static struct stack_progress service_summary(const struct awaited_service *a)
{
	const struct service_progress *p = &a->progress;
	const struct verdict *v = &p->verdict;
	char *message = p->result >= VERDICT_FAILED                         ? v->message
			: p->result == VERDICT_WAIT && v->ready < v->wanted ? a->task_error
									    : NULL;

	return (struct stack_progress){.type = (char *)"progress",
				       .service = p->name,
				       .state = (char *)verdict_result_name(p->result),
				       .message = message,
				       .task = str_is_set(message) ? v->task : NULL,
				       .ready = v->ready,
				       .wanted = v->wanted};
}

/* Appends the service's state if it has changed, and `ret` then has at most `space` bytes. */
static void service_report(const struct stack_waiter *w, struct awaited_service *a, size_t space,
			   struct buf *ret)
{
	const struct stack_progress summary = service_summary(a);
	auto_buf json = BUF_INIT(LIMIT_HTTP_STREAM);

	if ((w->details ? json_write(&service_progress_table, &a->progress, &json)
			: json_write(&stack_progress_table, &summary, &json)) < 0)
		return;
	if (!str_same(json.p, a->sent)) {
		if (ret->len + json.len + 1 > space)
			return;
		if (w->details)
			(void)buf_addf(ret, "%s%s", ret->len ? "," : "", json.p);
		else
			(void)buf_addf(ret, "%s\n", json.p);
		str_set(&a->sent, json.p);
	}
	table_free(&task_notice_table, TAKE_PTR(a->progress.notice));
	a->reported = a->progress.result != VERDICT_WAIT;
}

/*
 * Sends the states that have changed. A slow client misses intermediate ones. The details of one
 * poll are one event, so that a client that stops at a failure knows the other services' results.
 */
static void services_report(const struct stack_waiter *w)
{
	size_t space = http_stream_space(w->stream);
	auto_buf states = BUF_INIT(LIMIT_HTTP_ANSWER), event = BUF_INIT(LIMIT_HTTP_ANSWER);
	const struct buf *out = w->details ? &event : &states;

	LIST_EACH (a, &w->services)
		if (!a->reported && space > VERDICT_RESERVE)
			service_report(w, a, space - VERDICT_RESERVE, &states);
	if (states.len && w->details)
		(void)buf_addf(&event, "{\"Type\":\"details\",\"Details\":[%s]}\n", states.p);
	if (out->len)
		(void)http_stream_write(w->stream, out->p, out->len);
}

/* ---- The stack ---- */

static char *failure_text(const struct awaited_service *a)
{
	const char *message = str_or_empty(a->progress.verdict.message);
	bool adds = a->task_error && !strstr(message, a->task_error);

	return xasprintf("%s: %.4000s%s%.4000s", a->progress.name, message, adds ? ": " : "",
			 adds ? a->task_error : "");
}

/* Returns the described failure of the service's task, or NULL. The caller frees it. */
static struct task_failure *failure_find(const struct store *store, const struct awaited_service *a)
{
	struct task_failure *f =
		service_verdict_failure(store, a->progress.name, &a->progress.verdict);

	task_failure_describe(f);
	return f;
}

/* A deployment checks that the proxy reaches the tasks, but not what they respond. */
static void routes_warn(const struct stack_waiter *w, struct strs *ret)
{
	const struct api_swarm *swarm = w->change->r->ctx;
	struct manager *m = swarm->manager(swarm->arg);
	struct problem_list list = {0};
	const struct problem_sink sink = problem_list_sink(&list);

	LIST_EACH (a, &w->services)
		traffic_problems(manager_store(m), store_service(manager_store(m), a->progress.id),
				 manager_usage(m), world_wall_ns(manager_world(m)), &sink);
	LIST_EACH (p, &list.problems)
		if (ret->n < VERDICT_WARNINGS)
			*LIST_ADD(ret) = xasprintf("%s. %s", p->title, p->message);
	table_done(&problem_list_table, &list);
}

/* `message` says why the deployment has failed or was superseded. It and `failure` may be NULL. */
static void waiter_finish(struct stack_waiter *w, char *message, struct task_failure *failure,
			  bool superseded)
{
	struct stack_verdict verdict = {
		.type = (char *)"verdict", .message = message, .failure = failure};
	enum verdict_result result = VERDICT_SUCCEEDED;
	auto_buf line = BUF_INIT(VERDICT_RESERVE);

	LIST_EACH (a, &w->services)
		if (a->progress.result == VERDICT_HELD)
			result = VERDICT_HELD;
	if (message)
		result = superseded ? VERDICT_SUPERSEDED : VERDICT_FAILED;
	verdict.state = (char *)verdict_result_name(result);
	if (!message)
		routes_warn(w, &verdict.warnings);
	waiter_close(w);
	if (w->stream) {
		(void)json_write(&stack_verdict_table, &verdict, &line);
		(void)buf_addc(&line, '\n');
		(void)http_stream_write(w->stream, line.p, line.len);
		http_stream_end(w->stream);
	} else {
		LIST_EACH (a, &w->services)
			*LIST_ADD(&verdict.services) = service_summary(a);
		stack_result_reply(w->change, NULL, &verdict);
	}
	free(verdict.services.v);
	strs_done(&verdict.warnings);
}

/* The managers' record takes precedence, because their rollback may have hidden the failure. */
static void waiter_conclude(struct stack_waiter *w, const struct store *store,
			    const struct awaited_service *failed)
{
	const struct stack_change *c = w->change;
	const struct stack_version *v =
		stack_version_find(store, c->request.name, c->result.version);
	int64_t deadline = service_deadline(c, store, NULL);
	struct stack_conclusion stored = {0};
	auto_free char *message = NULL;
	bool rolls_back = v && c->request.rollback_on_failure && (failed || c->result.changed) &&
			  stack_version_describe(store, c->request.name, v, &stored);

	message = stored.message ? TAKE_PTR(stored.message) : failed ? failure_text(failed) : NULL;
	if (!stored.failure && failed && failed->progress.result != VERDICT_SUPERSEDED)
		stored.failure = failure_find(store, failed);
	w->failed_at = w->failed_at ? w->failed_at : w->readable_at;
	if (!rolls_back || (deadline && w->readable_at - w->failed_at >= deadline))
		waiter_finish(w, message, stored.failure,
			      failed && failed->progress.result == VERDICT_SUPERSEDED &&
				      stored.result < STACK_FAILED);
	table_done(&stack_conclusion_table, &stored);
}

static void waiter_poll(struct timer *timer)
{
	struct stack_waiter *w = timer->data;
	const struct api_swarm *swarm = w->change->r->ctx;
	struct manager *m = swarm->manager(swarm->arg);
	const struct awaited_service *failed = NULL;
	int64_t now = clock_mono_ns();
	bool waits = false, readable = m && manager_readable(m, NULL) == 0;

	/* A manager that lags confirms a write before it has applied it. */
	if (!readable || store_version(manager_store(m)) < w->change->committed) {
		/* A client that gets details reports the outage, and polls until it is over. */
		if (!m || (w->details && !readable) ||
		    now - w->readable_at >= LIMIT_PROGRESS_OUTAGE_S * NS_PER_SEC)
			stack_wait_cancel(w);
		return;
	}
	w->readable_at = now;
	LIST_EACH (a, &w->services) {
		const struct service_progress *p = &a->progress;

		if (p->result == VERDICT_WAIT && !w->failed_at)
			service_poll(w, m, a, !waits);
		waits |= p->result == VERDICT_WAIT;
		if (p->result >= VERDICT_FAILED &&
		    (!failed || failed->progress.result == VERDICT_SUPERSEDED))
			failed = a;
	}
	if (w->stream)
		services_report(w);
	if (failed || !waits)
		waiter_conclude(w, manager_store(m), failed);
	else
		timer_repeat(timer, waiter_poll,
			     POLL_MS + (uint64_t)((clock_mono_ns() - now) * POLL_SHARE / NS_PER_MS),
			     POLL_MS);
}

static void waiter_add(struct stack_waiter *w, struct manager *m, const struct stack_outcome *o,
		       const struct strs *awaited)
{
	struct awaited_service *a = LIST_ADD(&w->services);
	struct service_progress *p = &a->progress;
	const struct service *before = NULL;
	const struct template *template;

	LIST_EACH (s, &w->change->before)
		if (strcmp((*s)->o.id, o->id) == 0)
			before = *s;
	template = m &&before ? store_template(manager_store(m), o->id, before->template_version)
			      : NULL;
	if (template)
		table_copy(&image_pins_table, &a->images, &template->images);
	w->changes |= o->action != STACK_KEEP;
	p->id = xstrdup(o->id);
	p->name = xstrdup(o->name);
	p->verdict.idle = o->idle;
	p->verdict.completes = strs_has(awaited, o->name);
	verdict_begin(&p->verdict, before, NULL);
	verdict_begin_stack(&p->verdict, before, o->action == STACK_KEEP);
	p->verdict.before.version = o->version; /* the leader may have seen a later one */
}

static struct http_stream *stream_begin(const struct stack_change *c)
{
	auto_buf line = BUF_INIT(LIMIT_HTTP_ANSWER);
	struct http_stream *stream;

	(void)buf_adds(&line, "{\"Type\":\"accepted\",\"Result\":");
	stack_result_write(c, NULL, NULL, &line);
	(void)buf_adds(&line, "}\n");
	if (c->result.etag)
		http_reply_header(c->r->http, "ETag", c->result.etag);
	stream = heartbeat_reply_stream(c->r, "application/x-ndjson", line.len + LIMIT_HTTP_STREAM,
					HEARTBEAT_LINE);
	(void)http_stream_write(stream, line.p, line.len);
	return stream;
}

void stack_wait_start(struct stack_change *c)
{
	const struct api_swarm *swarm = c->r->ctx;
	struct manager *m = swarm->manager(swarm->arg);
	const struct stack_version *v =
		m ? stack_version_find(manager_store(m), c->request.name, c->result.version) : NULL;
	struct stack_waiter *w = xcalloc(1, sizeof *w);

	c->waiter = w;
	w->change = c;
	w->readable_at = clock_mono_ns();
	w->details =
		c->streams && str_same(http_req_header(c->r->http, PROGRESS_DETAILS_HEADER), "1");
	LIST_EACH (o, &c->result.objects)
		if (o->kind == KIND_SERVICE && o->action != STACK_REMOVE && o->id)
			waiter_add(w, m, o, v ? &v->content.awaited : &c->request.content.awaited);
	if (c->streams)
		w->stream = stream_begin(c);
	timer_init(&w->timer, engine_loop(swarm->engine), w);
	timer_repeat(&w->timer, waiter_poll, 0, POLL_MS);
}
