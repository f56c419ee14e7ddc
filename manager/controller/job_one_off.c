/*
 * Starts, stops and removes one-off jobs. See job_one_off.h.
 */
#include "manager/controller/job_one_off.h"

#include "base/clock.h"
#include "base/limits/swarm/one_off.h"
#include "model/value/one_off.h"

#define NODE_WAIT_NS (LIMIT_ONE_OFF_NODE_S * NS_PER_SEC)

struct one_off_end {
	int64_t at;
	const char *why; /* NULL if the task has ended by itself */
};

/* Returns when and why the job ends if nothing changes. `t` is NULL if it has been deleted. */
static int64_t job_after(const struct controller_step *step, const struct service *svc,
			 int64_t since_ns, int64_t span_ns)
{
	return clock_stamp_after(&svc->one_off->since, since_ns, span_ns, step->clock);
}

static struct one_off_end one_off_end_of(const struct controller_step *step,
					 const struct service *svc, const struct task *t)
{
	const struct node *n = t && t->node ? store_node(step->store, t->node) : NULL;
	struct one_off_end timeout = {job_after(step, svc, svc->o.created, svc->one_off->timeout),
				      "it exceeded its timeout"};
	struct one_off_end end = timeout;

	if (t && task_state_final(t->status.state) && t->status.state != TASK_ORPHANED)
		end = (struct one_off_end){0};
	else if (t && !t->node)
		end = (struct one_off_end){job_after(step, svc, svc->o.created, NODE_WAIT_NS),
					   "no node could run it"};
	else if (!n)
		end = (struct one_off_end){0, "its node was removed, so its result is unknown"};
	else if (n->status.state == NODE_DOWN)
		end = (struct one_off_end){
			clock_stamp_after(&n->down, n->o.updated, NODE_WAIT_NS, step->clock),
			"its node is down, so its result is unknown"};
	else if (!node_keeps_tasks(n))
		end = (struct one_off_end){0, "its node was drained"};
	return end.at < timeout.at ? end : timeout;
}

void job_one_off_stop(struct controller_step *step, const struct service *svc, const char *why)
{
	const struct task *t = store_task(step->store, svc->one_off->task);
	struct service *edit = object_clone(&svc->o);

	edit->one_off->ended = step->now_ns;
	edit->one_off->since = (struct clock_stamp){step->now_ns, step->clock};
	str_set(&edit->one_off->stopped, why);
	if (t && task_is_wanted(t) && t->status.state != TASK_COMPLETE)
		controller_task_desire(step, t, TASK_SHUTDOWN);
	changes_update(step->out, &svc->o, &edit->o, step->now_ns);
}

int64_t job_one_off_step(struct controller_step *step, const struct service *svc)
{
	const struct one_off *job = svc->one_off;
	const struct task *t = job->task ? store_task(step->store, job->task) : NULL;
	struct one_off_end end = one_off_end_of(step, svc, t);
	int64_t due = job->ended
			      ? job_after(step, svc, job->ended, LIMIT_ONE_OFF_KEEP_S * NS_PER_SEC)
			      : end.at;
	struct service *edit;

	if (job->task && step->now_ns < due)
		return due;
	if (!controller_is_current(step, &svc->o) || (t && !controller_is_current(step, &t->o)))
		return 0;
	if (job->task && !job->ended) {
		job_one_off_stop(step, svc, end.why);
		return 0;
	}
	edit = object_clone(&svc->o);
	if (!job->task) {
		struct task *made = controller_task_new(step, svc, 0, TASK_RUNNING);

		edit->one_off->task = xstrdup(made->o.id);
		edit->one_off->since = (struct clock_stamp){step->now_ns, step->clock};
		changes_create(step->out, &made->o);
	} else {
		decision_log(step, &svc->o, "is removed: it is a one-off job that has ended");
		edit->pending_delete = true;
		str_set(&edit->spec.name, svc->o.id);
	}
	changes_update(step->out, &svc->o, &edit->o, step->now_ns);
	return 0;
}
