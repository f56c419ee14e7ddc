/*
 * Judging a job's run, and warning about changes of a job. See service_job.h.
 */
#include "manager/rules/service_job.h"

#include "base/mem.h"
#include "manager/rules/service_spec.h"
#include "model/service/schedule.h"
#include "model/swarm/version.h"
#include "model/swarm/grant.h"

static bool any_node_is_up(const char *node, void *data)
{
	return true;
}

enum verdict_result service_job_verdict(const struct store *s, const struct service *job,
					char **ret_message)
{
	struct task *tasks = xcalloc(store_service_task_count(s, job->o.id) + 1, sizeof *tasks);
	struct verdict_input in = {
		.service = job, .tasks = tasks, .node_is_up = any_node_is_up, .now_ns = 1};
	struct verdict v = {.completes = true};
	enum verdict_result ret;
	const struct task *t;
	struct store_walk w;

	for (store_walk_service_tasks(&w, s, job->o.id); (t = store_walk_next(&w));)
		if (job->job || service_task_is_current(s, job, t))
			tasks[in.n_tasks++] = *t; /* shallow copy */
	ret = verdict_take(&v, &in);
	if (ret_message)
		*ret_message = TAKE_PTR(v.message);
	verdict_done(&v);
	free(tasks);
	return ret;
}

const char *service_job_result(const struct store *s, const struct service *job)
{
	enum verdict_result verdict;

	if (!job->job->last_execution ||
	    (job->origin && job->origin->at > job->job->last_execution))
		return NULL;
	verdict = service_job_verdict(s, job, NULL);
	if (verdict == VERDICT_SUCCEEDED || verdict == VERDICT_FAILED)
		return verdict == VERDICT_FAILED ? "failed" : "succeeded";
	/* A scheduled job's earlier runs may have succeeded. */
	return schedule_is_set(&job->spec) ? NULL : "progressing";
}

static bool job_is_running(const struct store *s, const struct service *job)
{
	const struct task *t;
	struct store_walk w;

	for (store_walk_service_tasks(&w, s, job->o.id); (t = store_walk_next(&w));)
		if (task_is_wanted(t) && t->status.state == TASK_RUNNING)
			return true;
	return false;
}

void service_job_warn(const struct store *s, const struct service *old, const struct service *job,
		      bool rollback, struct strs *warnings)
{
	if (!old->job)
		return;
	if (service_iteration(old) != service_iteration(job) &&
	    !schedule_allows_overlap(&job->spec) && job_is_running(s, old))
		*LIST_ADD(warnings) = xasprintf(
			"job %s has not finished: its run is stopped, and a new one starts",
			job->spec.name);
	if (schedule_is_suspended(&old->spec) && schedule_is_set(&job->spec) &&
	    !schedule_is_suspended(&job->spec) &&
	    (rollback || strmap_get(&job->spec.labels, LABEL_STACK)))
		*LIST_ADD(warnings) =
			xasprintf("job %s is no longer suspended: to suspend it again, run `shoal "
				  "service update --detach --cron-suspend %s`",
				  job->spec.name, job->spec.name);
}
