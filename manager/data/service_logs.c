/*
 * Merges the logs of a service's tasks; see service_logs.h.
 *
 * A part is one data stream from one node. There is one per node at the start, and each later task
 * gets its own. Each task's read position is derived from the entries received, so a part that
 * reconnects neither loses nor duplicates an entry.
 */
#include "manager/data/service_logs.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "base/limits/swarm/service.h"
#include "base/limits/swarm/stream.h"
#include "base/mem.h"
#include "manager/access/access.h"
#include "manager/data/service_logs_impl.h"
#include "manager/member/member.h"
#include "manager/store/history.h"
#include "model/swarm/service.h"
#include "model/value/log_driver.h"
#include "model/wire/log_archive.h"
#include "model/wire/log_search.h"

#define CHECK_MS 250 /* how often unconnected parts are checked */
#define MISSING_MAX (16u << 10)
#define TURN_BYTES (256u << 10) /* of queued entries, before yielding to the event loop */

static const struct world *world_of(const struct service_logs *l)
{
	return manager_world(l->manager);
}

/* Merging entries */

static void logs_queue_pop(struct part *p)
{
	struct queued *q = p->first;

	p->first = q->next;
	if (!p->first)
		p->last = &p->first;
	p->bytes -= q->entry.text.n + sizeof *q;
	table_done(&data_entry_table, &q->entry);
	free(q);
	if (p->paused && p->stream && p->bytes < LIMIT_LOG_QUEUE / 2) {
		p->paused = false;
		stream_resume(p->stream);
	}
}

static bool holds_up(const struct part *p)
{
	return !p->first && !p->ended && !p->missing && !p->caught_up;
}

/*
 * Returns the part with the oldest entry, or NULL if there is none or an older one may still
 * arrive.
 */
static struct part *logs_part_next(struct service_logs *l)
{
	struct part *found = NULL;

	for (struct part *p = l->parts; p; p = p->next) {
		if (holds_up(p))
			return NULL;
		if (p->first && (!found || p->first->entry.time < found->first->entry.time))
			found = p;
	}
	return found;
}

/* Returns whether the requested task has yet to be assigned to a node. */
static bool is_awaited(const struct service_logs *l)
{
	const struct task *t =
		l->task && !l->parts ? store_task(manager_store(l->manager), l->task) : NULL;

	return t && !task_state_final(t->status.state);
}

/* Returns whether the requested task belongs to a one-off job that the leader has given up. */
static bool is_abandoned(const struct service_logs *l)
{
	const struct store *store = manager_store(l->manager);
	const struct task *t = l->task ? store_task(store, l->task) : NULL;
	const struct service *s = t ? store_service(store, t->service) : NULL;

	return s && s->one_off && !task_is_wanted(t);
}

/* When following, a missing node is waited for as long as its tasks may still produce output. */
static bool is_hopeless(const struct service_logs *l, const struct part *p)
{
	if (!p->missing)
		return false;
	if (!l->options.follow || l->gone || is_abandoned(l))
		return true;
	LIST_EACH (t, &p->pending.request.tasks)
		if (!t->final)
			return false;
	return true;
}

static bool logs_is_over(const struct service_logs *l)
{
	if (l->failed || l->stopped)
		return true;
	if (l->options.follow && (l->task ? is_awaited(l) : !l->gone))
		return false;
	for (const struct part *p = l->parts; p; p = p->next)
		if (p->first || (!p->ended && !is_hopeless(l, p)))
			return false;
	return true;
}

static char *missing_text(const struct service_logs *l)
{
	struct buf text = BUF_INIT(MISSING_MAX);

	if (l->failed)
		return xstrdup("the manager is shutting down");
	for (const struct part *p = l->parts; p; p = p->next) {
		const char *sign = " (tasks ";

		if (!p->missing || p->ended || removed_part_is_optional(p) ||
		    p->pending.request.access)
			continue;
		buf_addf(&text, "%snode %s is not available", text.len ? ", " : "", p->node);
		LIST_EACH (t, &p->pending.request.tasks) {
			buf_addf(&text, "%s%s", sign, t->task);
			sign = ", ";
		}
		buf_adds(&text, ")");
	}
	if (!text.len) {
		buf_done(&text);
		return NULL;
	}
	return buf_take(&text);
}

static void logs_pump(struct service_logs *l)
{
	size_t bytes = 0;
	struct part *p;

	if (l->denied) {
		l->ops->end(l->arg, "the service has moved to another stack");
		return;
	}
	while (!l->paused && !l->stopped && (p = logs_part_next(l))) {
		const struct data_entry *d = &p->first->entry;
		const char *service =
			d->task && l->options.inspects ? removed_task_remember(p, d) : NULL;
		const struct service_log_entry entry = {
			.node = p->node,
			.service = l->service ? l->service : str_or_empty(service),
			.task = d->task,
			.details = d->details,
			.stream = (int)d->stream,
			.time_ns = d->time,
			.text = (const char *)d->text.p,
			.n = d->text.n};

		l->paused = !l->ops->entry(l->arg, &entry);
		logs_queue_pop(p);
		bytes += entry.n + sizeof(struct queued);
		if (bytes >= TURN_BYTES) {
			world_timer_start(world_of(l), &l->soon, 1);
			return;
		}
	}
	if (!l->paused && logs_is_over(l)) {
		auto_free char *missing = missing_text(l);

		removed_services_note(l);
		l->ops->end(l->arg, missing);
	}
}

void logs_pump_soon(struct service_logs *l)
{
	world_timer_start(world_of(l), &l->soon, 0);
}

static void logs_soon_fire(struct world_timer *t)
{
	logs_pump(container_of(t, struct service_logs, soon));
}

void service_logs_resume(struct service_logs *l)
{
	l->paused = false;
	logs_pump_soon(l);
}

/* A part's stream */

/* It searches backwards, because entries tend to belong to the task that was discovered last. */
struct data_task *logs_part_task(const struct part *p, const char *task)
{
	for (size_t i = p->pending.request.tasks.n; i-- > 0;)
		if (strcmp(p->pending.request.tasks.v[i].task, task) == 0)
			return &p->pending.request.tasks.v[i];
	return NULL;
}

/* Returns false if the entry is not one that the part should deliver. */
static bool position_note(struct part *p, const struct data_entry *d)
{
	struct data_task *t;

	if (p->pending.request.access) {
		if (d->position)
			p->pending.request.access->position = d->position;
		return true;
	}
	t = logs_part_task(p, str_or_empty(d->task));
	if (!t)
		t = removed_task_add(p, d);
	if (!t)
		return false;
	t->skip = t->since == d->time ? t->skip + 1 : 1;
	t->since = d->time;
	return true;
}

void logs_queue_push(struct part *p, const struct data_entry *entry)
{
	struct queued *q = xcalloc(1, sizeof *q);

	q->entry = *entry;
	*p->last = q;
	p->last = &q->next;
	p->bytes += q->entry.text.n + sizeof *q;
}

static void logs_entry_read(struct part *p, const struct frame_view *f)
{
	struct data_entry entry = {0};

	if (tlv_read(&data_entry_table, f->payload, f->len, &entry, NULL) < 0) {
		stream_close(p->stream, -EPROTO, "malformed message");
		return;
	}
	if (!position_note(p, &entry)) {
		table_done(&data_entry_table, &entry);
		return;
	}
	logs_queue_push(p, &entry);
	if (p->bytes >= LIMIT_LOG_QUEUE && !p->paused) {
		p->paused = true;
		stream_pause(p->stream);
	}
}

static void part_recv(struct stream *s, const struct frame_view *f, void *data)
{
	struct part *p = data;

	switch (f->type) {
	case DATA_ENTRY:
		logs_entry_read(p, f);
		break;
	case DATA_CAUGHT_UP:
		p->caught_up = true;
		if (p->pending.request.archive) /* later tasks get parts of their own */
			p->pending.request.archive->discover = false;
		break;
	case DATA_STDERR:
		p->unreadable++;
		(void)snprintf(p->unreadable_why, sizeof p->unreadable_why,
			       "cannot read the log: %.*s",
			       (int)MIN_OF((size_t)f->len, (size_t)100),
			       f->len ? (const char *)f->payload : "");
		break;
	case DATA_END:
		p->ended = true;
		stream_close(s, 0, NULL);
		break;
	default: /* from a later version */
		break;
	}
	logs_pump_soon(p->logs);
}

static void logs_part_closed(struct stream *s, const struct err *why, void *data)
{
	struct part *p = data;

	(void)s;
	(void)why;
	p->stream = NULL;
	p->paused = false;
	p->again = !p->ended;
	p->requested_ms = world_mono_ms(world_of(p->logs));
	logs_pump_soon(p->logs);
}

static void part_taken(struct data_open_request *a, struct stream *s)
{
	static const struct stream_ops ops = {.recv = part_recv, .closed = logs_part_closed};
	struct part *p = container_of(a, struct part, pending);

	p->stream = s;
	p->missing = false;
	p->unreadable = 0; /* the node reports them again */
	stream_start(s, &ops, p);
}

void logs_part_request(struct part *p)
{
	p->again = false;
	data_open_request(manager_services(p->logs->manager)->data, &p->pending);
}

static void part_free(struct part *p)
{
	if (p->stream)
		stream_leave(TAKE_PTR(p->stream), -ECANCELED,
			     "the client has stopped reading the logs");
	data_request_done(manager_services(p->logs->manager)->data, &p->pending);
	while (p->first)
		logs_queue_pop(p);
	free(p);
}

/* Selecting tasks */

void logs_services_list(const struct service_logs *l, struct strs *ret)
{
	const struct store *s = manager_store(l->manager);
	const struct object *o;
	struct store_walk w;

	if (l->service)
		strs_add(ret, l->service);
	else if (access_is_scoped(l->options.token))
		for (store_walk_kind(&w, s, KIND_SERVICE); (o = store_walk_next(&w));)
			if (access_sees(l->options.token, s, o))
				strs_add(ret, o->id);
}

struct part *logs_part_of(const struct service_logs *l, const char *node)
{
	struct part *p = l->parts;

	while (p && strcmp(p->node, node) != 0)
		p = p->next;
	return p;
}

static bool is_read(const struct service_logs *l, const char *task)
{
	for (const struct part *p = l->parts; p; p = p->next)
		if (logs_part_task(p, task))
			return true;
	return false;
}

struct part *logs_part_new(struct service_logs *l, const char *node)
{
	struct part *p = xcalloc(1, sizeof *p);
	struct data_request *r = &p->pending.request;

	LL_APPEND(l->parts, p);
	p->logs = l;
	p->last = &p->first;
	(void)snprintf(p->node, sizeof p->node, "%s", node);
	p->requested_ms = world_mono_ms(world_of(l));
	p->pending.taken = part_taken;
	r->node = xstrdup(node);
	r->follow = l->options.follow;
	r->out = l->options.out;
	r->err = l->options.err;
	r->all = l->options.tail < 0;
	r->tail = r->all ? 0 : (uint64_t)l->options.tail;
	r->until = l->options.until_ns;
	return p;
}

static void logs_part_add(struct service_logs *l, struct part *p, const struct task *task)
{
	struct data_task *t = LIST_ADD(&p->pending.request.tasks);

	if (!p->pending.request.archive) /* the node may have removed the task by then */
		p->pending.request.archive = xcalloc(1, sizeof(struct archive_query));
	t->task = xstrdup(task->o.id);
	t->since = l->options.since_ns;
	t->final = task_state_final(task->status.state);
	l->n_tasks++;
}

/* Tells the node that the task has ended, so it stops waiting for a container to be created. */
static void task_final(struct service_logs *l, const char *task)
{
	for (struct part *p = l->parts; p; p = p->next)
		LIST_EACH (t, &p->pending.request.tasks) {
			auto_buf bytes = BUF_INIT(LIMIT_FRAME);

			if (t->final || strcmp(t->task, task) != 0)
				continue;
			t->final = true;
			if (p->stream && tlv_write(&data_task_table, t, &bytes) == 0)
				(void)stream_send_copy(p->stream, DATA_TASK_FINAL, bytes.p,
						       bytes.len);
			logs_pump_soon(l);
		}
}

static bool logs_has_node(const struct task *t)
{
	return str_is_set(t->node) && t->status.state >= TASK_ASSIGNED;
}

/* Creates one part per node for the tasks that exist at the start. */
static void tasks_begin(struct service_logs *l)
{
	const struct store *store = manager_store(l->manager);
	const struct task *t;
	struct store_walk w;

	if (l->task) {
		t = store_task(store, l->task);
		if (t && logs_has_node(t))
			logs_part_add(l, logs_part_new(l, t->node), t);
		return;
	}
	store_walk_service_tasks(&w, store, l->service);
	while ((t = store_walk_next(&w))) {
		struct part *p;

		if (!logs_has_node(t))
			continue;
		p = logs_part_of(l, t->node);
		logs_part_add(l, p ? p : logs_part_new(l, t->node), t);
	}
}

static void task_later(struct service_logs *l, const struct task *t)
{
	struct part *p;

	if (l->task ? strcmp(t->o.id, l->task) != 0
		    : !t->service || strcmp(t->service, l->service) != 0)
		return;
	if (!logs_has_node(t) || l->n_tasks >= LIMIT_LOG_TASKS || is_read(l, t->o.id))
		return;
	p = logs_part_new(l, t->node);
	p->caught_up = true; /* a new task has no backlog to wait for */
	logs_part_add(l, p, t);
	logs_part_request(p);
}

static void logs_on_changed(void *arg, const struct object *old, const struct object *cur)
{
	struct service_logs *l = arg;
	const struct object *o = cur ? cur : old;

	if (!l->options.follow)
		return;
	if (o->kind == KIND_TASK) {
		if (!cur || task_state_final(((const struct task *)cur)->status.state))
			task_final(l, o->id);
		if (cur)
			task_later(l, (const struct task *)cur);
	}
	if (o->kind == KIND_SERVICE && l->service && strcmp(o->id, l->service) == 0 &&
	    (!cur || object_is_going(cur))) {
		l->gone = true;
		logs_pump_soon(l);
	}
}

static bool logs_is_denied(const struct service_logs *l)
{
	const struct store *store = manager_store(l->manager);
	const struct object *o;

	if (!access_is_scoped(l->options.token) || l->options.removed)
		return false;
	o = l->service ? store_get(store, KIND_SERVICE, l->service)
		       : store_get(store, KIND_TASK, l->task);
	return o && !access_sees(l->options.token, store, o);
}

static void logs_on_applied(void *arg, uint64_t version, bool swapped)
{
	struct service_logs *l = arg;
	const struct task *t;
	struct store_walk w;

	(void)version;
	if (logs_is_denied(l)) {
		l->denied = true;
		logs_pump_soon(l);
	}
	if (!swapped || !l->options.follow)
		return;
	for (struct part *p = l->parts; p; p = p->next)
		LIST_EACH (at, &p->pending.request.tasks) {
			t = store_task(manager_store(l->manager), at->task);
			if (!t || task_state_final(t->status.state))
				task_final(l, at->task);
		}
	if (l->task && (t = store_task(manager_store(l->manager), l->task)))
		task_later(l, t);
	if (!l->service)
		return;
	store_walk_service_tasks(&w, manager_store(l->manager), l->service);
	while ((t = store_walk_next(&w)))
		task_later(l, t);
}

static bool is_discovering(const struct part *p)
{
	return !p->ended && p->pending.request.archive && p->pending.request.archive->discover;
}

/*
 * Frees the parts that have been fully delivered and whose tasks have been deleted, unless their
 * node could still discover those tasks in its archive.
 */
static void parts_prune(struct service_logs *l)
{
	struct part **at = &l->parts, *p;

	while ((p = *at)) {
		bool kept = !p->ended || p->first || p->stream;

		LIST_EACH (t, &p->pending.request.tasks)
			kept = kept || store_task(manager_store(l->manager), t->task);
		if (kept || is_discovering(logs_part_of(l, p->node))) {
			at = &p->next;
			continue;
		}
		*at = p->next;
		l->n_tasks -= p->pending.request.tasks.n - p->discovered;
		part_free(p);
	}
}

/*
 * Reconnects broken parts, and marks unresponsive ones missing so that they do not block the rest.
 */
static void logs_check_fire(struct world_timer *timer)
{
	struct service_logs *l = container_of(timer, struct service_logs, timer);
	uint64_t now = world_mono_ms(world_of(l));

	for (struct part *p = l->parts; p; p = p->next) {
		const struct node *n = store_node(manager_store(l->manager), p->node);

		if (p->ended || p->stream)
			continue;
		if (p->again)
			logs_part_request(p);
		if (p->missing || (n && n->status.state != NODE_DOWN &&
				   now - p->requested_ms < LIMIT_LOG_WAIT_MS))
			continue;
		p->missing = true;
		if (l->on_missing)
			l->on_missing(p);
	}
	if (l->options.follow)
		parts_prune(l);
	if (l->options.timeout_ms && now - l->begun_ms >= l->options.timeout_ms && !l->stopped)
		l->stopped = l->timed_out = true;
	world_timer_start(world_of(l), &l->timer, CHECK_MS);
	logs_pump(l);
}

struct service_logs *logs_new(struct manager *m, const struct service_logs_options *options,
			      const struct service_logs_ops *ops, void *arg,
			      const struct store_watch *watch)
{
	struct service_logs *l = xcalloc(1, sizeof *l);

	l->manager = m;
	l->options = *options;
	l->begun_ms = world_mono_ms(world_of(l));
	l->ops = ops;
	l->arg = arg;
	l->timer.fire = logs_check_fire;
	l->soon.fire = logs_soon_fire;
	l->watch = *watch;
	l->watch.arg = l;
	store_watch_add(manager_store(m), &l->watch);
	DL_PREPEND(manager_services(m)->logs, l);
	/* Check immediately, so that nodes known to be down are not waited for. */
	world_timer_start(world_of(l), &l->timer, 0);
	return l;
}

/* Public functions */

struct service_logs *service_logs(struct manager *m, const char *service, const char *task,
				  const struct service_logs_options *options,
				  const struct service_logs_ops *ops, void *arg, struct err *e)
{
	const struct store_watch watch = {.changed = logs_on_changed, .applied = logs_on_applied};
	struct service_logs *l;

	if (service && store_service_task_count(manager_store(m), service) > LIMIT_LOG_TASKS) {
		(void)err_set(e, -E2BIG,
			      "service %s has more than %d tasks: request the logs of a single "
			      "task instead",
			      service, LIMIT_LOG_TASKS);
		return NULL;
	}
	l = logs_new(m, options, ops, arg, &watch);
	l->service = xstrdup(service);
	l->task = xstrdup(task);
	l->on_missing = removed_part_on_missing;
	if (!options->removed)
		tasks_begin(l);
	if (!task)
		removed_parts_add(l);
	for (struct part *p = l->parts; p; p = p->next)
		logs_part_request(p);
	return l;
}

void service_logs_stop(struct service_logs *l)
{
	l->stopped = true;
}

/* Returns whether the task's log driver stores nothing. A node's own default is not known here. */
static bool logs_are_discarded(const struct store *store, const char *task)
{
	const struct task *t = store_task(store, task);
	const struct template *tpl =
		t ? store_template(store, t->service, t->template_version) : NULL;
	const struct log_driver *known;
	const struct driver *d;

	if (!tpl)
		return false;
	d = tpl->spec.log_driver ? tpl->spec.log_driver : t->log_driver;
	known = d ? log_driver_find(d->name) : NULL;
	if (!known || !known->forwards)
		return known && known->kind == LOG_KIND_NONE;
	return strspn(str_or_empty(strmap_get(&d->options, "cache-disabled")), "1tT") > 0;
}

static void logs_gap_add(const struct part *p, uint64_t tasks, const char *reason, const char *why,
			 struct log_search *ret)
{
	const struct node *n = store_node(manager_store(p->logs->manager), p->node);
	const char *name =
		n && str_is_set(n->description.hostname) ? n->description.hostname : p->node;
	auto_free char *what = tasks ? xasprintf("%" PRIu64 " task%s", tasks, tasks == 1 ? "" : "s")
				     : xstrdup("removed tasks");

	*LIST_ADD(&ret->gaps) =
		(struct log_gap){.node = xstrdup(p->node),
				 .tasks = tasks,
				 .reason = xstrdup(reason),
				 .message = xasprintf("%s on node %s: %s", what, name, why)};
}

int service_logs_coverage(const struct service_logs *l, struct log_search *ret, struct err *e)
{
	if (l->failed)
		return err_set(e, -ESHUTDOWN, "the manager is shutting down");
	if (l->denied)
		return err_set(e, -ENOENT, "the service has moved to another stack");
	ret->tasks = l->n_tasks;
	for (const struct part *p = l->parts; p; p = p->next) {
		uint64_t all = p->pending.request.tasks.n, discarded = 0;

		LIST_EACH (t, &p->pending.request.tasks)
			discarded += logs_are_discarded(manager_store(l->manager), t->task);
		ret->tasks += p->discovered;
		if (p->missing && removed_part_is_optional(p))
			continue;
		if (p->missing && !p->ended)
			logs_gap_add(p, all, "unreachable", "the node is not reachable", ret);
		else if (l->timed_out && (p->first || !p->ended))
			logs_gap_add(p, all, "timeout", "the search reached its time limit", ret);
		else if (p->unreadable > discarded)
			logs_gap_add(p, MIN_OF(p->unreadable, all), "unreadable", p->unreadable_why,
				     ret);
		else if (discarded)
			logs_gap_add(p, discarded, "no-log", "the log driver keeps no lines", ret);
	}
	return 0;
}

void service_logs_close(struct service_logs *l)
{
	struct part *p;

	world_timer_stop(world_of(l), &l->timer);
	world_timer_stop(world_of(l), &l->soon);
	store_watch_remove(manager_store(l->manager), &l->watch);
	DL_DELETE(manager_services(l->manager)->logs, l);
	while ((p = l->parts)) {
		l->parts = p->next;
		part_free(p);
	}
	strmap_done(&l->nodes);
	strs_done(&l->found);
	free(l->service);
	free(l->task);
	free(l);
}

void service_logs_fail(struct service_logs *l)
{
	for (struct service_logs *next; l; l = next) {
		next = l->next;
		l->failed = true;
		l->ops->end(l->arg, "the manager is shutting down");
	}
}
