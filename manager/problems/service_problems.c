/*
 * The rules that find a service's problems. See service_problems.h.
 */
#include "manager/problems/service_problems.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/problems.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/quota/admission.h"
#include "manager/rules/service/service_global.h"
#include "manager/rules/update/service_targets.h"
#include "manager/rules/stack/stack_state.h"
#include "manager/rules/volumes/service_sticky.h"
#include "manager/rules/volumes/slot_volumes.h"
#include "model/problem/reason.h"
#include "model/service/schedule.h"
#include "model/swarm/update/deployment.h"
#include "model/swarm/status_codes.h"
#include "model/swarm/update/version.h"
#include "model/value/labels.h"
#include "model/wire/network/frontend.h"

#define LOOP_FAILURES 3 /* recent failures from which tasks count as failing repeatedly */
#define STABLE_MS 30000 /* that a restarted task must run to count as recovered */

static bool is_older(const struct service_survey *v, int64_t time_ns, int64_t ms)
{
	return v->now_ns - time_ns > ms * NS_PER_MS;
}

static bool service_is_deploying(const struct service *s)
{
	const struct deployment *d = service_deployment(s);

	return update_is_in_progress(s->update_status) || (d && d->state == DEPLOYMENT_PROGRESSING);
}

static bool service_is_rolling_back(const struct service *s)
{
	return s->update_status && s->update_status->state >= UPDATE_ROLLBACK_STARTED;
}

static const struct update_config *config_in_force(const struct service *s)
{
	return service_is_rolling_back(s) ? s->spec.rollback : s->spec.update;
}

static int64_t deployed_ns(const struct service *s)
{
	const struct deployment *d = service_deployment(s);

	return d ? d->started : s->update_status ? s->update_status->started : 0;
}

/* ---- The survey ---- */

static const struct task *ended_later(const struct task *a, const struct task *b)
{
	return a && task_ended_ns(a) >= task_ended_ns(b) ? a : b;
}

static void finished_count(struct service_survey *v, const struct task *t, unsigned *visits)
{
	const struct service *s = v->service;

	if (task_lacks_route_port(t) && frontend_task_route(s, t) != TASK_ROUTE_EXPOSED_PORT)
		return; /* the route has got its port since */
	v->finished = ended_later(v->finished, t);
	if (t->status.state == TASK_COMPLETE) {
		v->completed++;
		return;
	}
	if (t->global && quota_permits_node(v->quota, store_node(v->store, t->node)))
		v->abandoned += global_task_is_unreplaced(v->store, s, t, visits);
	/* A change does not start a scheduled job, so its latest run may have another template. */
	if (t->template_version != s->template_version &&
	    t->template_version != service_regular_template(s) && !schedule_is_set(&s->spec))
		return;
	/* A rollback may return to a template that had failures before. */
	if (task_ended_ns(t) < deployed_ns(s))
		return;
	v->failed = ended_later(v->failed, t);
	v->recent_failures += !is_older(v, task_ended_ns(t), LIMIT_PROBLEM_RECENT_MS);
}

/* Notes a task that was shut down under the restart condition none, so that it has no successor. */
static void stopped_count(struct service_survey *v, const struct task *t)
{
	const struct template *template = store_template(v->store, t->service, t->template_version);

	if (template && template->spec.restart &&
	    template->spec.restart->condition == RESTART_NONE &&
	    (!v->stopped || t->o.updated > v->stopped->o.updated))
		v->stopped = t;
}

static void waiting_count(struct service_survey *v, const struct task *t)
{
	const struct service *s = v->service;

	v->waiting++;
	v->additional +=
		task_is_canary(t) || (t->update && update_is_open(s->update_status) &&
				      (t->update->of || update_starts_first(config_in_force(s))));
	v->restarting |= t->restarts > 0;
	if (str_is_set(t->status.err))
		v->blocked = t;
	else if (is_older(v, t->o.created, LIMIT_PROBLEM_SLOW_MS))
		v->slow = t;
}

static void live_count(struct service_survey *v, const struct task *t)
{
	const struct node *n = v->nodes_lost && t->node ? store_node(v->store, t->node) : NULL;

	v->changed_ns = MAX_OF(v->changed_ns, t->o.updated);
	if (v->quota && !v->shortfall)
		v->shortfall = quota_task_shortfall(v->store, v->quota, t);
	if (t->status.state != TASK_RUNNING) {
		waiting_count(v, t);
	} else if (n && n->status.state == NODE_DOWN) {
		v->waiting++;
		v->lost = t;
	} else {
		if (!task_is_ready(t))
			v->unready = t;
		if (task_is_canary(t))
			return;
		v->running++;
		v->ready += task_is_ready(t);
		v->stable +=
			task_is_ready(t) && (!t->restarts || is_older(v, t->o.updated, STABLE_MS));
	}
}

/* Returns true if the store's counts show that all tasks are ready, and that none has failed. */
static bool counts_suffice(struct service_survey *v)
{
	const struct service *s = v->service;
	struct task_counts all, current;

	if (v->nodes_lost || v->quota || service_is_job(&s->spec) || service_is_deploying(s))
		return false;
	all = store_service_counts(v->store, s->o.id);
	if (all.impaired || all.running != all.wanted || all.running < service_replicas(&s->spec))
		return false;
	current = all.tasks == all.wanted
			  ? all
			  : store_template_counts(v->store, s->o.id, s->template_version);
	if (current.tasks != current.wanted)
		return false;
	v->running = v->ready = v->stable = all.running;
	return true;
}

/* ---- Causes ---- */

/* A draft with storage for its message and its advice. */
struct finding {
	struct problem_draft draft;
	char text[LIMIT_PROBLEM_TEXT], advice[LIMIT_PROBLEM_TEXT];
};

/* Adds a way to start a lost task elsewhere with its data, if there is one. */
static void recovery_advise(const struct service_survey *v, const struct task *t,
			    struct finding *ret)
{
	const char *recovery = slot_recovery_advice(v->store, v->service, t->slot);

	if (!*recovery)
		return;
	(void)snprintf(ret->advice, sizeof ret->advice, "%s If it is lost, %.*s",
		       reason_advice(REASON_NODE_DOWN), (int)strlen(recovery) - 1, recovery);
	ret->draft.advice = ret->advice;
}

/* Returns whether the task waits for a node that has left the swarm, and so cannot come back. */
static bool waits_for_removed_node(const struct service_survey *v, const struct task *t)
{
	const char *node = str_same(t->status.reason, REASON_STICKY_NODE)
				   ? sticky_node(v->service->sticky, task_data_slot(t))
				   : NULL;

	return node && !store_node(v->store, node);
}

static void task_blame(const struct service_survey *v, const struct task *t, struct finding *ret)
{
	const struct node *n = t->node ? store_node(v->store, t->node) : NULL;
	const char *output = t->status.container ? t->status.container->health_output : NULL;
	auto_free char *state = xasprintf("a task is %s: %s", task_state_name(t->status.state),
					  str_or_empty(t->status.message));
	auto_free char *place =
		n ? xasprintf(" (on %s)", problem_node_name(v->store, n).text) : NULL;
	const char *what = str_is_set(t->status.err) ? t->status.err : state;
	size_t len = output ? strlen(output) : 0;

	if (t == v->lost)
		what = "a task's node is down";
	else if (t == v->stopped && str_same(t->status.reason, REASON_HOST_RESTART))
		what = "a task was stopped because its host was restarted, and its restart "
		       "condition allows no replacement";
	else if (t == v->stopped)
		what = "a task was stopped, and its restart condition allows no replacement";
	else if (t->status.state == TASK_COMPLETE)
		what = "a task has exited with status 0";
	else if (t == v->unready && !t->status.paused)
		what = "a task receives no traffic";
	if (len && strstr(what, output)) /* an obstacle of the route that has become the error */
		len = 0;
	while (len && output[len - 1] == '\n')
		len--;
	(void)snprintf(ret->text, sizeof ret->text, "%s%s%s%.*s", what, str_or_empty(place),
		       len ? ": " : "", (int)len, str_or_empty(output));
	ret->draft.message = ret->text;
	ret->draft.reason = t == v->lost      ? REASON_NODE_DOWN
			    : t == v->stopped ? REASON_NOT_REPLACED
					      : task_reason(t);
	ret->draft.task = t->o.id;
	if (t == v->lost)
		recovery_advise(v, t, ret);
	else if (waits_for_removed_node(v, t))
		ret->draft.advice = "Give the slot another node, as the message describes.";
}

/* Returns the task that shows why tasks are waiting, or NULL if they are simply starting. */
static const struct task *waiting_cause(const struct service_survey *v)
{
	if (v->blocked || v->lost)
		return v->blocked ? v->blocked : v->lost;
	if (v->restarting && v->finished)
		return service_is_job(&v->service->spec) && v->failed ? v->failed : v->finished;
	return v->slow;
}

/* A short task history holds fewer failures, so a slot's count of restarts is used too. */
static bool tasks_keep_failing(const struct service_survey *v)
{
	return v->failed && (v->recent_failures >= LOOP_FAILURES ||
			     (v->failed->restarts + 1 >= LOOP_FAILURES &&
			      !is_older(v, v->failed->o.created, LIMIT_PROBLEM_RECENT_MS)));
}

/* Returns true for a cause that is often intended, and so is not critical. */
static bool cause_is_benign(const struct service_survey *v, const struct task *t)
{
	return t->status.state == TASK_COMPLETE ||
	       (strcmp(task_reason(t), REASON_DEPENDENCY) == 0 &&
		!is_older(v, t->o.created, LIMIT_PROBLEM_SLOW_MS));
}

/* ---- Rules ---- */

/* A run that has timed out stays listed for a while after the next one has begun. */
static bool timeout_check(const struct service_survey *v, const struct problem_sink *sink)
{
	const struct service *s = v->service;
	const struct job_status *job = s->job;
	bool is_over = !v->running && !v->waiting;
	const struct problem_draft d = {.code = PROBLEM_JOB_FAILED,
					.critical = job_has_timed_out(job),
					.object = &s->o,
					.reason = REASON_TIMEOUT,
					.message = "A run exceeded its timeout, and was stopped."};

	if (!job || !job->timed_out)
		return false;
	/* The completion may have been reported late, for example after an election. */
	if (d.critical && s->spec.mode.replicated_job && v->completed >= job_completions(&s->spec))
		return false;
	if (!d.critical && job->timed_out <= job->last_execution &&
	    (is_over || is_older(v, job->timed_out, LIMIT_PROBLEM_RECENT_MS)))
		return false;
	if (!d.critical && is_over && v->failed &&
	    v->completed < MAX_OF(job_completions(&s->spec), 1))
		return false; /* the later run has failed too, which matters more */
	problem_report(sink, &d, "Job %s has timed out", s->spec.name);
	return true;
}

/* Returns a decision without its label, which the problem's title replaces. */
static const char *skip_explanation(const char *decision)
{
	const char *colon = strchr(str_or_empty(decision), ':');

	return colon ? colon + 1 + strspn(colon + 1, " ") : decision;
}

static void schedule_problem_check(const struct service_survey *v, const struct problem_sink *sink)
{
	const struct service *s = v->service;
	const struct job_schedule *state = s->job ? s->job->schedule : NULL;
	enum schedule_skip skip = state ? schedule_skip_of(state) : SCHEDULE_SKIP_NONE;
	struct problem_draft d = {
		.code = PROBLEM_JOB_SKIPPED, .object = &s->o, .reason = REASON_MISSED};

	if (!state)
		return;
	if (schedule_is_suspended(&s->spec)) {
		d = (struct problem_draft){.code = PROBLEM_JOB_SUSPENDED,
					   .object = &s->o,
					   .message =
						   "It has the label " SCHEDULE_SUSPEND_LABEL "."};
		problem_report(sink, &d, "The schedule of %s is suspended", s->spec.name);
		return;
	}
	if (skip && state->since >= s->job->last_execution) {
		d.message = skip_explanation(state->decision);
		d.time = state->since;
		if (skip == SCHEDULE_SKIP_OVERLAP)
			d.reason = REASON_OVERLAP;
	} else if (state->missed && !is_older(v, state->missed, LIMIT_PROBLEM_RECENT_MS)) {
		d.message = skip_explanation(SCHEDULE_MISSED);
		d.time = state->missed;
	}
	if (d.message)
		problem_report(sink, &d, "A run of %s was skipped", s->spec.name);
}

static void job_check(const struct service_survey *v, const struct problem_sink *sink)
{
	const struct service *s = v->service;
	const struct task *cause = waiting_cause(v);
	struct finding f = {.draft = {.code = PROBLEM_JOB_BLOCKED, .object = &s->o}};

	if (timeout_check(v, sink))
		return;
	if (!v->running && !v->waiting) {
		if (!v->abandoned && v->completed >= job_completions(&s->spec))
			return;
		cause = v->failed;
		f.draft.code = PROBLEM_JOB_FAILED;
		f.draft.critical = true;
	} else if (!cause && tasks_keep_failing(v)) {
		cause = v->failed;
	}
	if (!cause)
		return;
	task_blame(v, cause, &f);
	problem_report(sink, &f.draft, "Job %s has %s", s->spec.name,
		       f.draft.critical ? "failed" : "not completed");
}

static uint64_t replicas_wanted(const struct service_survey *v)
{
	if (!service_is_global(&v->service->spec))
		return service_replicas(&v->service->spec);
	return v->running + v->waiting - MIN_OF(v->additional, v->running) + v->abandoned;
}

/* Returns the task that shows why fewer than `wanted` tasks run, or NULL. */
static const struct task *shortage_cause(const struct service_survey *v, uint64_t wanted)
{
	const struct task *cause = v->waiting ? waiting_cause(v) : NULL;
	const struct task *ended = v->failed ? v->failed : v->finished;

	if (cause || v->running + v->waiting - MIN_OF(v->additional, v->running) >= wanted)
		return cause;
	if (v->stopped && (!ended || v->stopped->o.updated > task_ended_ns(ended)))
		return v->stopped;
	/* Otherwise the orchestrator may be about to create the rest. */
	return v->waiting && !is_older(v, v->service->o.updated, LIMIT_PROBLEM_SLOW_MS) ? NULL
											: ended;
}

/* Returns whether it has reported a problem. */
static bool replicas_check(const struct service_survey *v, const struct problem_sink *sink)
{
	const struct service *s = v->service;
	uint64_t wanted = replicas_wanted(v);
	const struct task *cause = shortage_cause(v, wanted);
	bool missing = v->running < wanted &&
		       (cause || (!v->waiting && is_older(v, s->o.updated, LIMIT_PROBLEM_SLOW_MS)));
	struct finding f = {.draft.object = &s->o};

	if (wanted && tasks_keep_failing(v) && (!missing || (v->waiting && cause == v->failed))) {
		task_blame(v, v->failed, &f);
		f.draft.code = PROBLEM_TASKS_FAILING;
		f.draft.critical = !v->stable;
		problem_report(sink, &f.draft, "Tasks of %s keep failing", s->spec.name);
	} else if (missing) {
		f.draft.reason = REASON_NOT_REPLACED;
		f.draft.message = "A task has ended, and was not replaced.";
		if (cause)
			task_blame(v, cause, &f);
		f.draft.critical = !v->ready && !(cause && cause_is_benign(v, cause));
		f.draft.code = f.draft.critical ? PROBLEM_SERVICE_DOWN : PROBLEM_REPLICAS_MISSING;
		problem_report(sink, &f.draft, "%s runs %" PRIu64 " of %" PRIu64 " replica%s",
			       s->spec.name, v->running, wanted, wanted == 1 ? "" : "s");
	} else if (v->unready) {
		task_blame(v, v->unready, &f);
		f.draft.code = PROBLEM_TASKS_UNREADY;
		f.draft.critical = !v->ready;
		problem_report(sink, &f.draft, "%s of %s is %sready",
			       v->ready ? "A task" : "No task", s->spec.name,
			       v->ready ? "not " : "");
	} else if (service_is_global(&s->spec) && !wanted && !v->completed &&
		   is_older(v, s->o.created, LIMIT_PROBLEM_SLOW_MS)) {
		f.draft.code = PROBLEM_NO_ELIGIBLE_NODE;
		f.draft.reason = REASON_CONSTRAINTS;
		f.draft.message = "No active node meets its constraints.";
		problem_report(sink, &f.draft, "%s runs on no node", s->spec.name);
	}
	return f.draft.message != NULL;
}

/* Explains a failed deployment by the task that the updater has recorded. */
static void failure_blame(const struct service_survey *v, struct finding *ret)
{
	const struct update_status *u = v->service->update_status;
	const struct deployment *d = service_deployment(v->service);
	const struct task *t = d && d->task ? store_task(v->store, d->task) : NULL;

	if (!d || (d->rolled_back && update_is_paused(u))) {
		t = v->failed ? v->failed : waiting_cause(v);
		if (t)
			task_blame(v, t, ret);
		else
			ret->draft.message = u ? u->message : NULL;
	} else if (t && task_has_finished(t)) {
		task_blame(v, t, ret);
	} else {
		ret->draft.reason = d->task_reason;
		ret->draft.task = d->task;
		ret->draft.message = str_is_set(d->task_error) ? d->task_error : d->message;
	}
}

/* Returns whether the deployment waits for more than starting tasks and its own delays. */
static bool obstacle_blame(const struct service_survey *v, struct finding *ret)
{
	const struct service *s = v->service;
	const struct task *cause = waiting_cause(v);
	struct update_rules rules;

	update_rules_of(config_in_force(s), &rules);
	if (cause || v->unready) {
		task_blame(v, cause ? cause : v->unready, ret);
	} else if (s->gate && s->gate->waits) {
		(void)snprintf(ret->text, sizeof ret->text, "waiting %s", s->gate->waits);
		ret->draft.reason = REASON_DEPENDENCY;
		ret->draft.message = ret->text;
	} else if (v->now_ns - MAX_OF(v->changed_ns, s->o.updated) -
			   LIMIT_PROBLEM_SLOW_MS * NS_PER_MS >
		   rules.monitor) {
		ret->draft.reason = REASON_SLOW;
		ret->draft.message = "None of its tasks has changed for over a minute.";
	}
	return ret->draft.message != NULL;
}

/* Returns true if a rollback on failure of its stack has recently restored the service. */
static bool stack_has_rolled_back(const struct service_survey *v)
{
	const struct version_origin *origin = v->service->origin;
	const char *stack = version_is_rollback(origin) ? stack_of_member(&v->service->o) : NULL;
	const struct stack_version *current =
		stack ? stack_version_deployed(v->store, stack) : NULL;

	return current && current->automatic && origin->index == stack_version_index(current) &&
	       !is_older(v, current->o.created, LIMIT_PROBLEM_RECENT_MS);
}

/* `explained` says that a problem of the tasks has been reported, which covers a new service. */
static void deployment_check(const struct service_survey *v, bool explained,
			     const struct problem_sink *sink)
{
	const struct service *s = v->service;
	const struct update_status *u = s->update_status;
	const struct deployment *d = service_deployment(s);
	const char *what = !u ? "deployment" : service_is_rolling_back(s) ? "rollback" : "update";
	struct finding f = {.draft.object = &s->o};

	if (update_is_paused(u)) {
		failure_blame(v, &f);
		f.draft.code = PROBLEM_UPDATE_PAUSED;
		f.draft.critical = true;
		problem_report(sink, &f.draft, "The %s of %s is paused", what, s->spec.name);
	} else if (d && d->state == DEPLOYMENT_HOLDING) {
		f.draft.code = PROBLEM_CANARY_HELD;
		f.draft.message = u ? u->message : NULL;
		problem_report(sink, &f.draft, "The canaries of %s await promotion", s->spec.name);
	} else if (service_is_deploying(s) && (update_is_in_progress(u) || !explained) &&
		   obstacle_blame(v, &f)) {
		f.draft.code = PROBLEM_UPDATE_BLOCKED;
		problem_report(sink, &f.draft, "The %s of %s is blocked", what, s->spec.name);
	} else if (d && d->rolled_back && service_is_rolling_back(s) &&
		   !is_older(v, d->completed, LIMIT_PROBLEM_RECENT_MS)) {
		failure_blame(v, &f);
		f.draft.code = PROBLEM_UPDATE_ROLLED_BACK;
		problem_report(sink, &f.draft, "%s was rolled back", s->spec.name);
	} else if (d && d->state == DEPLOYMENT_FAILED && !d->rolled_back && !explained) {
		failure_blame(v, &f);
		f.draft.code = PROBLEM_DEPLOYMENT_FAILED;
		f.draft.critical = true;
		problem_report(sink, &f.draft, "The %s of %s has failed", what, s->spec.name);
	} else if (stack_has_rolled_back(v)) {
		f.draft.code = PROBLEM_UPDATE_ROLLED_BACK;
		f.draft.message =
			"The deployment of its stack has failed; see `shoal stack history`.";
		problem_report(sink, &f.draft, "%s was rolled back with its stack", s->spec.name);
	}
}

static void autoscaling_check(const struct service_survey *v, const struct problem_sink *sink)
{
	const struct service *s = v->service;
	const struct autoscale_status *a = s->autoscale;
	struct finding f = {.draft = {.code = PROBLEM_AUTOSCALING_SUSPENDED, .object = &s->o}};

	if (!a || !service_replicas(&s->spec))
		return;
	if (a->wanted > service_replicas(&s->spec) && update_is_in_progress(s->update_status))
		(void)snprintf(f.text, sizeof f.text,
			       "The load needs %" PRIu64 " replicas, but an update is in progress.",
			       a->wanted);
	else if (a->unmeasured)
		(void)snprintf(f.text, sizeof f.text, "Measurements are missing: %s",
			       a->unmeasured);
	else
		return;
	f.draft.message = f.text;
	problem_report(sink, &f.draft, "Autoscaling of %s is suspended", s->spec.name);
}

static bool autoscaling_is_capped(const struct service_survey *v, unsigned *visits)
{
	const struct store_range peers = store_range_stacks(KIND_SERVICE, v->quota->o.id);
	const struct service_spec *spec = &v->service->spec;
	struct autoscale a;

	if (!service_replicas(spec) || !autoscale_is_set(&spec->labels) ||
	    autoscale_read(&spec->labels, &a, NULL) < 0 || service_replicas(spec) >= a.max)
		return false;
	*visits += (unsigned)store_range_count(v->store, &peers);
	return quota_spare_replicas(v->store, v->service) == 0;
}

/* Tasks that wait for the quota need no rule here, because they have a reason like any other. */
static void quota_check(const struct service_survey *v, unsigned *visits,
			const struct problem_sink *sink)
{
	const struct service *s = v->service;
	struct problem_draft d = {
		.code = PROBLEM_QUOTA_NOT_APPLIED, .object = &s->o, .reason = REASON_QUOTA};
	struct err why = ERR_INIT;

	if (quota_task_spec_check(v->quota, &s->spec.task, &why) < 0) {
		d.message = why.msg;
		problem_report(sink, &d, "%s does not satisfy its quota", s->spec.name);
	} else if (v->shortfall) {
		d.message = "It started before the quota required otherwise.";
		d.advice = "Replace the tasks with `shoal service update --force`.";
		problem_report(sink, &d, "A task of %s %s", s->spec.name, v->shortfall);
	} else if (autoscaling_is_capped(v, visits)) {
		d.code = PROBLEM_QUOTA_FULL;
		d.message =
			"Another replica would exceed the quota of its stack, or take the spare "
			"task that its deployments need.";
		problem_report(sink, &d, "%s cannot scale beyond %" PRIu64 " replica%s",
			       s->spec.name, service_replicas(&s->spec),
			       service_replicas(&s->spec) == 1 ? "" : "s");
	}
}

bool service_survey_step(struct service_survey *v, unsigned *visits,
			 const struct problem_sink *sink)
{
	const struct service *s = v->service;
	const struct task *t;

	if (s->pending_delete || s->one_off)
		return true;
	v->quota = quota_of_service(v->store, s);
	if (!v->visiting && !counts_suffice(v)) {
		v->visiting = true;
		store_walk_service_tasks(&v->walk, v->store, s->o.id);
	}
	while (v->visiting && (t = store_walk_next(&v->walk))) {
		bool current = task_iteration(t) == service_iteration(s);

		if (current && task_is_live(t))
			live_count(v, t);
		else if (current && task_has_finished(t) && t->desired != TASK_REMOVE)
			finished_count(v, t, visits);
		else if (t->desired == TASK_SHUTDOWN && !s->job && !t->global && !task_is_canary(t))
			stopped_count(v, t);
		if (++*visits >= LIMIT_PROBLEM_VISITS)
			return false;
	}
	if (service_is_job(&s->spec))
		job_check(v, sink);
	else
		deployment_check(v, replicas_check(v, sink), sink);
	schedule_problem_check(v, sink);
	autoscaling_check(v, sink);
	if (v->quota)
		quota_check(v, visits, sink);
	return true;
}

void service_problems(const struct store *s, const struct service *svc, int64_t now_ns,
		      struct problem_list *ret)
{
	struct service_survey v = {
		.store = s, .service = svc, .now_ns = now_ns, .nodes_lost = true};
	const struct problem_sink sink = problem_list_sink(ret);
	unsigned visits = 0;

	while (!service_survey_step(&v, &visits, &sink))
		visits = 0;
}
