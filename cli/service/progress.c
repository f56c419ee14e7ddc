/*
 * Evaluating a service's convergence. See progress.h; the polling loop is in progress_watch.c.
 */
#include "cli/service/progress.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/cli.h"
#include "base/mem.h"
#include "cli/text.h"

static void progress_line_add(struct progress *p, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));

static void progress_line_add(struct progress *p, const char *fmt, ...)
{
	auto_buf b = BUF_INIT(1024);
	auto_free char *plain = NULL;
	va_list args;

	va_start(args, fmt);
	(void)buf_vaddf(&b, fmt, args);
	va_end(args);
	plain = text_plain(buf_text(&b), ""); /* task errors are untrusted text */
	strs_add(&p->lines, plain);
}

/* A job's task counts as complete even if it was told to leave its node before that was known. */
static bool progress_is_completion(const struct progress *p, const struct task_view *t)
{
	return p->job && t->status.state == TASK_COMPLETE && t->desired != TASK_REMOVE;
}

/* Returns true if the task should run. For a job, it must belong to the current iteration. */
static bool progress_is_wanted(const struct progress *p, const struct task_view *t)
{
	return (t->desired <= TASK_COMPLETE || progress_is_completion(p, t)) &&
	       (t->iteration ? t->iteration->index : 0) == p->iteration;
}

/* Orders tasks by slot, then by node. */
static int by_place(const void *pa, const void *pb)
{
	const struct task_view *a = *(const struct task_view *const *)pa,
			       *b = *(const struct task_view *const *)pb;

	if (a->slot != b->slot)
		return a->slot < b->slot ? -1 : 1;
	return strcmp(str_or_empty(a->node), str_or_empty(b->node));
}

static bool same_place(const struct progress *p, const struct task_view *a,
		       const struct task_view *b)
{
	return p->global ? by_place(&a, &b) == 0 : a->slot == b->slot;
}

/* Stores the newest wanted task of each slot (each node, if global) in `ret`. Returns the count. */
static size_t progress_places_of(const struct progress *p, const struct list_task_view *tasks,
				 const struct task_view **ret)
{
	size_t n = 0, kept = 0;

	LIST_EACH (t, &tasks->list)
		if (progress_is_wanted(p, t))
			ret[n++] = t;
	qsort(ret, n, sizeof *ret, by_place);
	for (size_t i = 0; i < n; i++) {
		if (kept == 0 || !same_place(p, ret[i], ret[kept - 1]))
			ret[kept++] = ret[i];
		else if (progress_is_completion(p, ret[i]) ||
			 (!progress_is_completion(p, ret[kept - 1]) &&
			  ret[i]->created > ret[kept - 1]->created))
			ret[kept - 1] = ret[i];
	}
	return kept;
}

static void slot_line(struct progress *p, size_t i, const struct task_view *t)
{
	const char *why = t->status.err && *t->status.err ? t->status.err : NULL;

	if (why && t->status.state != TASK_RUNNING && t->status.state != TASK_COMPLETE)
		progress_line_add(p, "%zu/%" PRIu64 ": %s", i + 1, p->wanted, why);
	else
		progress_line_add(p, "%zu/%" PRIu64 ": %s", i + 1, p->wanted,
				  task_state_name(t->status.state));
}

/* Returns true and sets `failure` if the update was paused or rolled back unrequested. */
static bool update_failed(struct progress *p, const struct update_status *u)
{
	static const char *const ends[] = {[UPDATE_PAUSED] = "update paused",
					   [UPDATE_ROLLBACK_PAUSED] = "rollback paused",
					   [UPDATE_ROLLBACK_COMPLETED] = "rolled back"};
	const char *end = u && u->state < ARRAY_LEN(ends) ? ends[u->state] : NULL;

	if (!end || (p->rollback && u->state == UPDATE_ROLLBACK_COMPLETED))
		return false;
	free(p->failure);
	p->failure =
		xasprintf("service %s: %s", end, u->message ? u->message : "no reason was given");
	return true;
}

static bool update_has_ended(const struct update_status *u)
{
	return u && (u->state == UPDATE_COMPLETED || u->state == UPDATE_ROLLBACK_COMPLETED);
}

static int by_slot(const void *pa, const void *pb)
{
	uint64_t a = (*(const struct task_view *const *)pa)->slot,
		 b = (*(const struct task_view *const *)pb)->slot;

	return (a > b) - (a < b);
}

/*
 * Returns true and sets `failure` if a slot's task has exited without a successor, in a job or
 * after an update. The failure action `continue` allows that, and waiting would not help.
 */
static bool update_left_gap(struct progress *p, const struct update_status *u,
			    const struct list_task_view *tasks)
{
	auto_free const struct task_view **places = xcalloc(tasks->list.n + 1, sizeof *places);
	size_t n;

	if (!update_has_ended(u) && (!p->job || p->global))
		return false;
	n = progress_places_of(p, tasks, places);
	LIST_EACH (t, &tasks->list) {
		if (t->desired != TASK_SHUTDOWN || !task_state_final(t->status.state) ||
		    t->status.state == TASK_SHUTDOWN || t->status.state == TASK_ORPHANED ||
		    (t->iteration ? t->iteration->index : 0) != p->iteration ||
		    bsearch(&t, places, n, sizeof *places, by_slot))
			continue;
		free(p->failure);
		p->failure =
			xasprintf("service has not converged: task %s has ended and will not be "
				  "restarted: %s",
				  t->id,
				  str_is_set(t->status.err) ? t->status.err
							    : task_state_name(t->status.state));
		return true;
	}
	return false;
}

bool progress_job_has_failed(const struct service_view *job, const struct list_task_view *tasks)
{
	CLEANUP(progress_done)
	struct progress p = {.job = true, .iteration = service_iteration(&job->s)};

	return update_left_gap(&p, NULL, tasks);
}

/* Adds the status line of an update or rollback that is in progress. */
static void update_line(struct progress *p, const struct update_status *u)
{
	if (!u)
		return;
	progress_line_add(p, "%s: %s", u->state == UPDATE_UPDATING ? "update" : "rollback",
			  str_or_empty(u->message));
}

/* Returns true if the task is running on a live node or, for a job, has completed. */
static bool is_done(const struct progress *p, const struct task_view *t, progress_node_fn active,
		    void *data)
{
	if (p->job)
		return t->status.state == TASK_COMPLETE;
	return t->status.state == TASK_RUNNING && active(t->node, data);
}

static bool tasks_take(struct progress *p, const struct list_task_view *tasks,
		       const struct update_status *update, progress_node_fn active, void *data)
{
	auto_free const struct task_view **places = xcalloc(tasks->list.n + 1, sizeof *places);
	size_t n = progress_places_of(p, tasks, places);

	if (p->global)
		p->wanted = n;
	p->running = 0;
	for (size_t i = 0; i < n; i++) {
		p->running += is_done(p, places[i], active, data);
	}
	progress_line_add(p,
			  p->job ? "job progress: %" PRIu64 " out of %" PRIu64 " complete"
				 : "overall progress: %" PRIu64 " out of %" PRIu64 " tasks",
			  p->running, p->wanted);
	if (update_is_in_progress(update))
		update_line(p, update);
	for (size_t i = 0; p->wanted <= PROGRESS_BARS && i < MIN_OF(n, p->wanted); i++)
		slot_line(p, i, places[i]);
	if (p->global && n == 0)
		return false; /* no tasks have been created yet, or no node is eligible */
	return p->running == p->wanted && n == p->wanted;
}

static enum progress_step step_take(struct progress *p, const struct service_view *service,
				    const struct list_task_view *tasks, progress_node_fn active,
				    void *data, int64_t now_ns)
{
	const struct update_config *update = service->s.spec.update;
	int64_t monitor = update && update->monitor ? update->monitor : PROGRESS_MONITOR_NS;
	const struct update_status *u = service->s.update_status;
	bool was = p->converged_at != 0;
	int64_t left;

	strs_done(&p->lines);
	p->job = p->completes || service_is_job(&service->s.spec);
	p->global = service_is_global(&service->s.spec);
	p->iteration = service_iteration(&service->s);
	p->wanted = service_is_job(&service->s.spec) ? job_completions(&service->s.spec)
						     : service_replicas(&service->s.spec);
	/* The updater pauses when a task exits, even if it has completed as it should. */
	if (p->completes && !p->global && u && u->state == UPDATE_PAUSED &&
	    tasks_take(p, tasks, u, active, data))
		return PROGRESS_CONVERGED;
	if (update_failed(p, u))
		return PROGRESS_FAILED;
	if (!tasks_take(p, tasks, u, active, data)) {
		if (update_left_gap(p, u, tasks))
			return PROGRESS_FAILED;
		p->converged_at = 0;
		if (was)
			progress_line_add(p, "verify: Detected task failure");
		return PROGRESS_WAIT;
	}
	if (update_is_in_progress(u)) /* the updater monitors the tasks itself */
		return PROGRESS_WAIT;
	if (p->job) {
		progress_line_add(p, "job complete");
		return PROGRESS_CONVERGED;
	}
	if (!was)
		p->converged_at = now_ns;
	if (update_has_ended(u) || now_ns - p->converged_at >= monitor) {
		progress_line_add(p, "verify: Service %s converged", service->s.o.id);
		return PROGRESS_CONVERGED;
	}
	left = monitor - (now_ns - p->converged_at);
	progress_line_add(p,
			  "verify: Waiting %" PRId64 " seconds to verify that tasks are stable...",
			  (int64_t)((left + NS_PER_SEC - 1) / NS_PER_SEC));
	return PROGRESS_WAIT;
}

/* A running job and a service being verified make progress even if their lines do not change. */
static bool moves_by_itself(const struct progress *p, const struct list_task_view *tasks)
{
	if (p->converged_at)
		return true;
	LIST_EACH (t, &tasks->list)
		if (p->job && progress_is_wanted(p, t) && t->status.state == TASK_RUNNING)
			return true;
	return false;
}

/* Returns the first update or task line, as the likely reason why the service is stuck. */
static const char *progress_reason(const struct progress *p)
{
	for (size_t i = 1; i < p->lines.n; i++)
		if (strchr(p->lines.v[i], ':'))
			return p->lines.v[i];
	return p->lines.n ? p->lines.v[0] : "its state is unknown";
}

bool stall_timer_expired(struct stall_timer *p, const char *state, bool moves, int64_t more_ns,
			 int64_t now_ns)
{
	if (!p->state || strcmp(p->state, state) != 0 || moves) {
		str_set(&p->state, state);
		p->changed_at = now_ns;
	}
	return p->ns && now_ns - p->changed_at >= p->ns + more_ns;
}

/* Returns true and sets `failure` if nothing has changed for too long. The update continues. */
static bool progress_is_stalled(struct progress *p, const struct service_view *service,
				const struct list_task_view *tasks, int64_t now_ns)
{
	const struct update_config *update = service->s.spec.update;
	int64_t delay = update ? update->delay : 0;
	auto_buf now = BUF_INIT(1u << 20);
	char text[DURATION_TEXT_MAX];

	STRS_EACH (line, &p->lines)
		(void)buf_addf(&now, "%s\n", line);
	if (!stall_timer_expired(&p->stall, buf_text(&now), moves_by_itself(p, tasks), delay,
				 now_ns))
		return false;
	duration_format(p->stall.ns + delay, text);
	free(p->failure);
	p->failure = xasprintf(
		"service %s has not converged, and nothing has changed for %s: %s\nThe update "
		"continues in the background: use `shoal service ps %s` to check progress.",
		service->s.spec.name ? service->s.spec.name : service->s.o.id, text,
		progress_reason(p), service->s.o.id);
	return true;
}

enum progress_step progress_take(struct progress *p, const struct service_view *service,
				 const struct list_task_view *tasks, progress_node_fn active,
				 void *data, int64_t now_ns)
{
	enum progress_step step = step_take(p, service, tasks, active, data, now_ns);

	return step == PROGRESS_WAIT && progress_is_stalled(p, service, tasks, now_ns)
		       ? PROGRESS_FAILED
		       : step;
}

#define COUNTS_DOWN "verify: Waiting "

bool progress_line_new(struct strs *printed, const char *line)
{
	bool counts = strncmp(line, COUNTS_DOWN, strlen(COUNTS_DOWN)) == 0;
	const char *key = counts ? COUNTS_DOWN : line;

	if (printed->n >= LIMIT_PROGRESS_LINES || strs_has(printed, key))
		return false;
	strs_add(printed, key);
	return true;
}

void progress_done(struct progress *p)
{
	free(p->stall.state);
	strs_done(&p->lines);
	free(p->failure);
	*p = (struct progress){0};
}
