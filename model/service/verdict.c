/*
 * Deciding whether a change of a service has succeeded. See verdict.h.
 */
#include "model/service/verdict.h"

#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "model/service/depends.h"
#include "model/service/deployment_rules.h"
#include "model/service/schedule.h"
#include "model/swarm/status_codes.h"
#include "model/swarm/update/version.h"
#include "model/value/labels.h"

void verdict_begin(struct verdict *v, const struct service *before, const struct service_spec *sent)
{
	v->before.known = true;
	v->sent = table_dup(&service_spec_table, sent);
	v->before.force_update = before ? before->spec.task.force_update : UINT64_MAX;
	if (!before)
		return;
	v->before.image_revision = before->spec.task.image_revision;
	v->before.version = before->o.version.index;
	v->before.update_started = before->update_status ? before->update_status->started : 0;
	v->before.update_ran = update_is_in_progress(before->update_status);
	v->before.last_execution = before->job ? before->job->last_execution : 0;
	if (before->deployment && before->deployment->state <= DEPLOYMENT_HOLDING)
		v->deployment = before->deployment->version;
}

void verdict_begin_stack(struct verdict *v, const struct service *before, bool unchanged)
{
	const struct deployment *d = before ? before->deployment : NULL;

	v->of_stack = true;
	v->before.kept = unchanged;
	v->unchanged = unchanged && d && d->state == DEPLOYMENT_SUCCEEDED;
	if (d && d->state == DEPLOYMENT_FAILED &&
	    (update_is_paused(before->update_status) || (unchanged && !d->rolled_back))) {
		v->deployment = d->version;
		v->before.update_ran = true;
	}
}

bool verdict_waits_for(const struct verdict *v, const char *service)
{
	return v->spec && !v->most_ready && strs_has(&v->dependencies, service);
}

static void verdict_dependencies_read(struct verdict *v, const struct service_spec *spec)
{
	struct depends all = {0};

	if (depends_read(spec, &all, NULL) < 0)
		return;
	LIST_EACH (d, &all)
		strs_add(&v->dependencies, d->service);
	depends_done(&all);
}

void verdict_done(struct verdict *v)
{
	strs_done(&v->dependencies);
	free(v->positions.v);
	free(v->message);
	free(v->task);
	table_free(&deployment_table, v->failed);
	table_free(&service_spec_table, v->sent);
	table_free(&task_spec_table, v->spec);
	*v = (struct verdict){0};
}

/* Takes `message` and returns `result`. */
static enum verdict_result verdict_end(struct verdict *v, enum verdict_result result, char *message)
{
	free(v->message);
	v->message = message;
	return result;
}

/* ---- Counting tasks ---- */

/* A completion counts even if the task was told to leave its node before that was known. */
static bool verdict_is_completion(const struct verdict *v, const struct service *s,
				  const struct task *t)
{
	const struct restart_policy *restart = s->spec.task.restart;

	return t->status.state == TASK_COMPLETE && t->desired != TASK_REMOVE &&
	       (v->job || (restart && restart->condition != RESTART_ANY));
}

static bool verdict_is_ready(const struct verdict *v, const struct verdict_input *in,
			     const struct task *t)
{
	return verdict_is_completion(v, in->service, t) ||
	       (!v->job && task_is_ready(t) && in->node_is_up(t->node, in->data));
}

static int verdict_position_order(const void *pa, const void *pb)
{
	const struct task *a = *(const struct task *const *)pa,
			  *b = *(const struct task *const *)pb;

	if (a->global)
		return strcmp(str_or_empty(a->node), str_or_empty(b->node));
	return (a->slot > b->slot) - (a->slot < b->slot);
}

/* Returns whether `a` rather than `b` represents their position. */
static bool verdict_prefers(const struct verdict *v, const struct verdict_input *in,
			    const struct task *a, const struct task *b)
{
	if (!v->job && task_is_wanted(a) != task_is_wanted(b))
		return task_is_wanted(a);
	if ((v->job || v->kind == VERDICT_OF_SCALING) &&
	    verdict_is_ready(v, in, a) != verdict_is_ready(v, in, b))
		return verdict_is_ready(v, in, a);
	return a->o.created > b->o.created;
}

static void verdict_positions_find(struct verdict *v, const struct verdict_input *in)
{
	const struct task **all = xcalloc(in->n_tasks + 1, sizeof *all);
	size_t n = 0, kept = 0;

	for (size_t i = 0; i < in->n_tasks; i++) {
		const struct task *t = &in->tasks[i];

		if ((task_is_wanted(t) || verdict_is_completion(v, in->service, t)) &&
		    task_iteration(t) == service_iteration(in->service))
			all[n++] = t;
	}
	qsort(all, n, sizeof *all, verdict_position_order);
	for (size_t i = 0; i < n; i++) {
		if (!kept || verdict_position_order(&all[i], &all[kept - 1]) != 0)
			all[kept++] = all[i];
		else if (verdict_prefers(v, in, all[i], all[kept - 1]))
			all[kept - 1] = all[i];
	}
	free(v->positions.v);
	v->positions.v = all;
	v->positions.n = kept;
}

static int64_t verdict_monitor(const struct service *s)
{
	return s->spec.update && s->spec.update->monitor
		       ? MIN_OF(s->spec.update->monitor, NS_SPAN_MAX)
		       : VERDICT_MONITOR_NS;
}

/*
 * Returns how long all tasks have at least been ready, up to the monitor period. It compares the
 * dates that the leader has stored: a task was ready at its last write, and the service's last
 * write is in the past. Only if the change has written nothing does it need the request's date.
 */
static int64_t verdict_ready_before(const struct verdict *v, const struct verdict_input *in)
{
	const struct service *s = in->service;
	const struct deployment *d = s->deployment;
	int64_t verified = d && d->state == DEPLOYMENT_SUCCEEDED ? d->completed : 0;
	int64_t now = MAX_OF(s->o.updated, v->unchanged ? in->wall_ns : 0);
	int64_t ret = verdict_monitor(s);

	if (v->lacked_tasks)
		return 0;
	/* The managers have monitored the tasks that existed when the deployment succeeded. */
	LIST_EACH (t, &v->positions) {
		int64_t written = (*t)->o.updated;

		if (!verified || (*t)->o.created > verified)
			ret = MIN_OF(ret, written && now > written ? now - written : 0);
	}
	return ret;
}

static void verdict_count(struct verdict *v, const struct verdict_input *in)
{
	const struct service_spec *spec = &in->service->spec;
	int64_t newest = 0, left;

	v->job = v->completes || service_is_job(spec);
	verdict_positions_find(v, in);
	v->wanted = service_is_global(spec) ? v->positions.n
		    : service_is_job(spec)  ? job_completions(spec)
					    : service_replicas(spec);
	v->ready = 0;
	LIST_EACH (t, &v->positions) {
		v->ready += verdict_is_ready(v, in, *t);
		newest = MAX_OF(newest, (*t)->o.created);
	}
	v->lacked_tasks |= v->ready < v->wanted;
	/* A global service without tasks has none yet, or no eligible node. */
	if (v->ready != v->wanted || v->positions.n != v->wanted ||
	    (service_is_global(spec) && !v->wanted)) {
		v->ready_at = 0;
	} else if (!v->ready_at || newest != v->newest) { /* a task may have been replaced */
		v->ready_at = in->now_ns;
		v->ready_before = verdict_ready_before(v, in);
	}
	v->newest = newest;
	left = verdict_monitor(in->service) - v->ready_before - (in->now_ns - v->ready_at);
	v->stable_in = v->ready_at ? MAX_OF(left, 0) : 0;
}

/* Returns the newest task that has exited in the position of `at`, or for NULL in an empty one. */
static const struct task *verdict_last_exit(const struct verdict *v, const struct verdict_input *in,
					    const struct task *at)
{
	const struct task *found = NULL;

	for (size_t i = 0; i < in->n_tasks; i++) {
		const struct task *t = &in->tasks[i];

		if (t->desired != TASK_SHUTDOWN || !task_has_finished(t) ||
		    task_iteration(t) != service_iteration(in->service) ||
		    (found && found->o.created > t->o.created))
			continue;
		if (at ? verdict_position_order(&t, &at) == 0
		       : !bsearch(&t, v->positions.v, v->positions.n, sizeof t,
				  verdict_position_order))
			found = t;
	}
	return found;
}

/* A task that merely waits to replace a failed one explains nothing, but the failed one does. */
static void verdict_task_choose(struct verdict *v, const struct verdict_input *in)
{
	const struct task *chosen = NULL, *exited;

	LIST_EACH (t, &v->positions)
		if (!verdict_is_ready(v, in, *t) && (!chosen || str_is_set((*t)->status.err)))
			chosen = *t;
	if (!chosen)
		return;
	exited = str_is_set(chosen->status.err) || chosen->status.state == TASK_RUNNING
			 ? NULL
			 : verdict_last_exit(v, in, chosen);
	str_set(&v->task, (exited ? exited : chosen)->o.id);
}

/* ---- Telling this change from others ---- */

/* Returns the service's UpdateStatus, unless that had ended before the change. */
static const struct update_status *verdict_update(const struct verdict *v, const struct service *s)
{
	const struct update_status *u = s->update_status;

	if (v->kind == VERDICT_OF_SCALING ||
	    (u && v->before.known && u->started == v->before.update_started &&
	     !v->before.update_ran))
		return NULL;
	return u;
}

/* Returns whether `u` is a rollback that undoes the change. */
static bool verdict_is_undone(const struct verdict *v, const struct update_status *u)
{
	return u && u->state >= UPDATE_ROLLBACK_STARTED && v->kind != VERDICT_OF_ROLLBACK &&
	       !(v->before.known && u->started == v->before.update_started);
}

/* Follows the deployment if it belongs to the change. Returns false if it is a later change's. */
static bool verdict_deployment_follow(struct verdict *v, const struct verdict_input *in)
{
	const struct deployment *d = in->service->deployment;

	if (!d || d->version == v->deployment || d->version <= v->before.version)
		return true;
	if (v->before.known && d->request_version && d->request_version != v->before.version)
		return false;
	/* Once `spec` is set, the change has had all its effects. */
	if (v->spec)
		return false;
	v->deployment = d->version;
	return true;
}

/* Compares what the managers store as it was sent. In a stack, they may keep a tag's digest. */
static bool verdict_was_sent(const struct verdict *v, const struct container_spec *b)
{
	const struct container_spec *a = v->sent->task.container;

	if (!a || !b)
		return true;
	return table_equal(
		&container_spec_table,
		&(struct container_spec){
			.image = v->of_stack && image_tags_equal(str_or_empty(a->image),
								 str_or_empty(b->image))
					 ? b->image
					 : a->image,
			.args = a->args,
			.env = a->env},
		&(struct container_spec){.image = b->image, .args = b->args, .env = b->env});
}

static bool verdict_is_superseded(struct verdict *v, const struct verdict_input *in)
{
	const struct service *s = in->service;
	const struct update_status *u = verdict_update(v, s);

	if (v->kind == VERDICT_OF_SCALING)
		return v->sent && !strmap_get(&s->spec.labels, AUTOSCALE_MAX_LABEL) &&
		       service_replicas(v->sent) != service_replicas(&s->spec);
	if (!verdict_deployment_follow(v, in))
		return true;
	if (!v->spec && !in->image_check) {
		v->spec = table_dup(&task_spec_table, &s->spec.task);
		verdict_dependencies_read(v, &s->spec);
	}
	if (verdict_is_undone(v, u) || (s->deployment && s->deployment->version == v->deployment &&
					s->deployment->rolled_back))
		return false;
	if (!s->deployment && u && u->started != v->before.update_started) {
		if (v->update_started && u->started != v->update_started)
			return true;
		v->update_started = u->started;
	}
	return (v->sent && !verdict_was_sent(v, s->spec.task.container)) ||
	       (v->spec && !table_equal(&task_spec_table, v->spec, &s->spec.task));
}

/* ---- The decision ---- */

/* Fails with docker's message if the update was paused or undone. */
static enum verdict_result verdict_of_update(struct verdict *v, const struct update_status *u)
{
	static const char *const ends[] = {[UPDATE_PAUSED] = "update paused",
					   [UPDATE_ROLLBACK_PAUSED] = "rollback paused",
					   [UPDATE_ROLLBACK_COMPLETED] = "rolled back"};
	const char *end = u && u->state < ARRAY_LEN(ends) ? ends[u->state] : NULL;
	char *task;

	if (!end || (u->state == UPDATE_ROLLBACK_COMPLETED && !verdict_is_undone(v, u)))
		return VERDICT_WAIT;
	task = update_failed_task(u);
	if (task) {
		free(v->task);
		v->task = task;
	}
	return verdict_end(
		v, VERDICT_FAILED,
		xasprintf("service %s: %s", end, u->message ? u->message : "no reason was given"));
}

/* A failure is reported once the rollback has ended, so that the message can say how it went. */
static enum verdict_result verdict_of_deployment(struct verdict *v, const struct service *s)
{
	const struct deployment *d = s->deployment;

	if (d->state == DEPLOYMENT_SUCCEEDED)
		return VERDICT_SUCCEEDED;
	if (d->state == DEPLOYMENT_HOLDING && d->canary && !d->canary->promote_at)
		return VERDICT_HELD;
	if (d->state != DEPLOYMENT_FAILED)
		return VERDICT_WAIT;
	if (!v->failed)
		v->failed = table_dup(&deployment_table, d);
	if (d->rolled_back && update_is_in_progress(s->update_status))
		return VERDICT_WAIT;
	if (verdict_of_update(v, s->update_status) == VERDICT_FAILED)
		return VERDICT_FAILED;
	return verdict_end(v, VERDICT_FAILED,
			   xasprintf("service %s: %s",
				     d->rolled_back ? "rolled back" : "has not converged",
				     str_or_empty(d->message)));
}

/*
 * Fails if a position's task has exited and has no successor. Until an update has ended, a position
 * may only seem empty, because its task is outdated.
 */
static enum verdict_result verdict_of_gap(struct verdict *v, const struct verdict_input *in,
					  bool ended)
{
	const struct task *t = verdict_last_exit(v, in, NULL);

	/* A global service also leaves such tasks on nodes that no longer qualify. */
	if (t && t->global && v->positions.n && !(v->job && t->status.state == TASK_FAILED))
		t = NULL;
	if (!t || (v->ready_at && !t->global) ||
	    (!v->job && update_is_in_progress(in->service->update_status))) {
		v->gap_at = 0;
		return VERDICT_WAIT;
	}
	if (!v->gap_at)
		v->gap_at = in->now_ns;
	if (!ended && !v->job && in->now_ns - v->gap_at < VERDICT_MONITOR_NS)
		return VERDICT_WAIT;
	str_set(&v->task, t->o.id);
	return verdict_end(v, VERDICT_FAILED,
			   xasprintf("service has not converged: task %s has ended and will not be "
				     "restarted: %s",
				     str_or_empty(t->o.id),
				     str_is_set(t->status.err) ? t->status.err
							       : task_state_name(t->status.state)));
}

/* A service is scaled to 0 to release its volumes and ports, so its tasks must have exited. */
static bool verdict_is_stopping(const struct verdict *v, const struct verdict_input *in)
{
	if (v->wanted || v->job || service_is_global(&in->service->spec))
		return false;
	for (size_t i = 0; i < in->n_tasks; i++) {
		const struct task *t = &in->tasks[i];

		if (t->status.state >= TASK_STARTING && !task_state_final(t->status.state) &&
		    in->node_is_up(t->node, in->data))
			return true;
	}
	return false;
}

/* Returns true if the change has run the job. A run that its schedule starts does not count. */
static bool job_was_started(const struct verdict *v, const struct service *s)
{
	return s->job->last_execution != v->before.last_execution &&
	       (!v->before.known || !schedule_is_set(&s->spec) ||
		s->spec.task.force_update > v->before.force_update);
}

static enum verdict_result verdict_of_tasks(struct verdict *v, const struct verdict_input *in)
{
	const struct service *s = in->service;
	const struct update_status *u = verdict_update(v, s);

	if (s->job && (v->idle || schedule_is_set(&s->spec)) && !job_was_started(v, s))
		return schedule_is_set(&s->spec) ? VERDICT_SCHEDULED : VERDICT_SUCCEEDED;
	if (s->job && !s->job->last_execution && !in->n_tasks)
		return VERDICT_SUCCEEDED; /* its schedule was removed before it ever ran */
	v->timed_out = job_has_timed_out(s->job) && !v->ready_at;
	if (v->timed_out)
		return verdict_end(v, VERDICT_FAILED,
				   xstrdup("job failed: its run exceeded its timeout"));
	/* The updater pauses when a task exits, even if it has completed as it should. */
	if (v->completes && v->ready_at && !service_is_global(&s->spec) && u &&
	    u->state == UPDATE_PAUSED)
		return VERDICT_SUCCEEDED;
	if (verdict_of_update(v, u) == VERDICT_FAILED ||
	    verdict_of_gap(v, in, u && !update_is_open(u)) == VERDICT_FAILED)
		return VERDICT_FAILED;
	if (!v->ready_at || update_is_in_progress(u) || verdict_is_stopping(v, in))
		return VERDICT_WAIT;
	/* The updater has monitored the tasks, unless it was told to ignore their failures. */
	if (u && !(s->spec.update &&
		   strcmp(str_or_empty(s->spec.update->failure_action), "continue") == 0))
		return VERDICT_SUCCEEDED;
	/* Scaling does not wait for an update that keeps replacing tasks. */
	if (update_is_in_progress(s->update_status) && !service_canary(s))
		return VERDICT_SUCCEEDED;
	v->monitoring = !v->job && v->stable_in;
	return v->monitoring ? VERDICT_WAIT : VERDICT_SUCCEEDED;
}

/* Returns true if a new task has reported a growing download since the last call. */
static bool verdict_download_grows(struct verdict *v, const struct verdict_input *in)
{
	int64_t before = v->downloaded_at;

	for (size_t i = 0; i < in->n_tasks; i++)
		if (in->tasks[i].status.downloading)
			v->downloaded_at = MAX_OF(v->downloaded_at, in->tasks[i].o.updated);
	return v->downloaded_at > before;
}

/* Canaries that await their automatic promotion count as progress. */
static bool verdict_has_progressed(struct verdict *v, const struct verdict_input *in)
{
	const struct canary_status *canary =
		v->kind == VERDICT_OF_SCALING ? NULL : service_canary(in->service);
	unsigned phase = canary ? 1 : verdict_is_undone(v, verdict_update(v, in->service)) ? 2 : 3;
	uint64_t ready = canary ? canary->ready : v->ready;

	if (phase != v->phase || ready > v->most_ready) {
		v->phase = phase;
		v->most_ready = ready;
		return true;
	}
	return verdict_download_grows(v, in) || (canary && canary->promote_at);
}

static bool verdict_job_runs(const struct verdict *v)
{
	LIST_EACH (t, &v->positions)
		if (v->job && (*t)->status.state == TASK_RUNNING)
			return true;
	return false;
}

static enum verdict_result verdict_of_deadline(struct verdict *v, const struct verdict_input *in)
{
	const struct service *s = in->service;
	const struct canary_status *canary = service_canary(s);
	const struct update_config *config = deployment_config(s);
	int64_t limit = MIN_OF(v->deadline, NS_SPAN_MAX) +
			(config ? MIN_OF(config->delay, NS_SPAN_MAX) : 0);
	int64_t monitor = MAX_OF(verdict_monitor(s), deployment_monitor(s));
	bool monitored = canary && v->kind != VERDICT_OF_SCALING
				 ? canary->ready && canary->ready >= canary->desired
				 : v->ready_at != 0;
	char text[DURATION_TEXT_MAX];

	if ((update_is_in_progress(s->update_status) && !canary) || verdict_is_stopping(v, in))
		limit += deployment_stop_time(s);
	if (verdict_has_progressed(v, in) || !v->deadline) {
		v->progress_at = in->now_ns;
		v->ready_for = 0;
	} else if (verdict_job_runs(v)) { /* a job may run for any time, but may not fail forever */
		v->progress_at += in->now_ns - v->taken_at;
	} else if (monitored && v->ready_at != in->now_ns) {
		v->ready_for += in->now_ns - v->taken_at;
	}
	v->taken_at = in->now_ns;
	/* A task that is replaced late in the monitor period begins another. */
	if (!v->deadline || in->now_ns - v->progress_at - MIN_OF(v->ready_for, monitor) -
					    (monitored ? monitor + VERDICT_MONITOR_NS : 0) <
				    limit)
		return VERDICT_WAIT;
	duration_format(limit, text);
	return verdict_end(v, VERDICT_STALLED,
			   xasprintf("%s, and has made no progress for %s%s",
				     verdict_is_undone(v, verdict_update(v, s))
					     ? "service is being rolled back"
					     : "service has not converged",
				     text,
				     service_is_global(&s->spec) && !v->wanted && !canary
					     ? ": no node is eligible"
					     : ""));
}

/* Returns whether the allocator, which runs after the change, has applied the service's ports. */
static bool verdict_has_ports(const struct service *s)
{
	const struct endpoint_spec *wanted = s->spec.endpoint;

	if (s->endpoint.ports.n != (wanted ? wanted->ports.n : 0))
		return false;
	for (size_t i = 0; i < s->endpoint.ports.n; i++)
		if (i >= s->endpoint.spec.ports.n ||
		    !table_equal(&port_config_table, &s->endpoint.spec.ports.v[i],
				 &wanted->ports.v[i]))
			return false;
	return true;
}

bool verdict_is_exempt(const struct verdict *v, const struct service *s)
{
	return v->idle && !s->job &&
	       (!s->deployment || s->deployment->version <= v->before.version);
}

bool verdict_is_stale(const struct verdict *v, const struct service *s)
{
	return v->before.version && !v->before.kept && s->o.version.index <= v->before.version;
}

enum verdict_result verdict_take(struct verdict *v, const struct verdict_input *in)
{
	const struct service *s = in->service;
	enum verdict_result result;

	v->monitoring = false;
	if (verdict_is_stale(v, s)) {
		v->positions.n = 0;
		return verdict_of_deadline(v, in);
	}
	verdict_count(v, in);
	v->keeps_tasks = s->deployment && s->deployment->state == DEPLOYMENT_SUCCEEDED &&
			 s->deployment->version <= v->before.version && !v->deployment && v->wanted;
	if (!in->image_check && verdict_is_exempt(v, s))
		return VERDICT_SUCCEEDED;
	if (verdict_is_superseded(v, in))
		return verdict_end(
			v, VERDICT_SUPERSEDED,
			xstrdup("a later change of the service has superseded this one"));
	if (!verdict_is_undone(v, verdict_update(v, s)))
		verdict_task_choose(v, in);
	if (in->image_check && v->kind != VERDICT_OF_SCALING)
		result = VERDICT_WAIT;
	else if (s->deployment && s->deployment->version == v->deployment && !v->job &&
		 v->kind != VERDICT_OF_SCALING)
		result = verdict_of_deployment(v, s);
	else
		result = verdict_of_tasks(v, in);
	if (result == VERDICT_SUCCEEDED && v->kind != VERDICT_OF_SCALING && !verdict_has_ports(s))
		result = VERDICT_WAIT;
	return result == VERDICT_WAIT ? verdict_of_deadline(v, in) : result;
}
