/*
 * Deriving the results of a stack's versions from its services. See stack_results.h.
 */
#include "manager/rules/stack_results.h"

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "manager/rules/service_depends.h"
#include "manager/rules/service_history.h"
#include "manager/rules/service_images.h"
#include "manager/rules/service_job.h"
#include "manager/rules/service_spec.h"
#include "model/service/schedule.h"

/* ---- One service ---- */

/* An earlier release recorded only the time of a service's version. */
static bool origin_precedes(const struct stack_record *record, const struct stack_version *v,
			    const struct version_origin *origin)
{
	if (!v->o.version.index)
		return true;
	if (!origin->index)
		return origin->at <= v->o.created;
	return origin->index <= stack_version_index(v) ||
	       (v->number == record->current && origin->index <= record->retried);
}

static bool history_get(const struct store *s, const struct service *service, uint64_t number,
			struct service_version *ret)
{
	const struct service_version *was = service_version_find(s, service->o.id, number);

	if (was)
		*ret = *was;
	else
		service_version_current(s, service, ret);
	return ret->origin.number == number;
}

bool stack_service_has_tasks(const struct store *s, const struct service_spec *has,
			     const struct service_spec *spec)
{
	struct service_spec declared;
	bool ret;

	stack_service_declared(s, &(struct service){.spec = *has}, &declared);
	ret = table_equal(&task_spec_table, &declared.task, &spec->task);
	table_done(&service_spec_table, &declared);
	return ret;
}

static enum stack_version_result version_result_parse(const struct service_version *v)
{
	for (size_t i = 0; v->result && i < ARRAY_LEN(stack_version_result_names); i++)
		if (strcmp(v->result, stack_version_result_names[i]) == 0)
			return (enum stack_version_result)i;
	return STACK_SUCCEEDED;
}

/*
 * A retry is a later update with the same tasks and build, such as --force. An earlier release did
 * not mark the update that followed a moved tag as a part of the deployment.
 */
static bool version_continues(const struct service_version *own,
			      const struct service_version *later)
{
	if (version_is_rollback(&later->origin))
		return false;
	if (!later->origin.index && later->origin.number == own->origin.number + 1 && own->spec &&
	    later->spec->task.image_revision != own->spec->task.image_revision)
		return true;
	return (!own->result || version_result_parse(own) != STACK_SUCCEEDED) &&
	       !image_pins_differ(&own->images, &later->images);
}

bool stack_service_version(const struct store *s, const char *stack, const struct stack_version *v,
			   const struct service_spec *spec, struct service_version *ret)
{
	const struct service *service = stack_service_find(s, stack, spec->name);
	const struct stack_version *next = stack_version_after(s, stack, v->number);
	const struct stack_record *record = store_stack(s, stack);
	struct service_version later;

	if (!service)
		return false;
	service_version_current(s, service, ret);
	while (!origin_precedes(record, v, &ret->origin) ||
	       (next && ret->origin.at == next->o.created && !ret->origin.index))
		if (!history_get(s, service, ret->origin.number - 1, ret))
			return false;
	for (uint64_t n = ret->origin.number + 1;
	     history_get(s, service, n, &later) && !(next && later.origin.at >= next->o.created);
	     n++)
		if (later.spec && stack_service_has_tasks(s, later.spec, spec) &&
		    version_continues(ret, &later))
			*ret = later;
	return true;
}

/*
 * A rollback runs no job. One that no service waits for counts only in the version that started
 * it, and may still be running when that is replaced.
 */
static enum stack_version_result job_result(const struct store *s, const struct stack_version *v,
					    const struct service *job, bool replaced,
					    char **ret_message)
{
	bool awaited = strs_has(&v->content.awaited, job->spec.name);
	enum verdict_result verdict;

	if (v->restores || service_job_is_restored(job) || schedule_is_set(&job->spec) ||
	    (!awaited && job->job && job->job->last_execution < v->o.created))
		return STACK_SUCCEEDED;
	verdict = service_job_verdict(s, job, ret_message);
	if (verdict == VERDICT_WAIT && (awaited || !replaced))
		return STACK_PROGRESSING;
	return verdict == VERDICT_FAILED ? STACK_FAILED : STACK_SUCCEEDED;
}

/* Returns whether the service has only ready tasks of its current spec. */
static bool service_serves(const struct store *s, const struct service *service)
{
	const struct task *t;
	struct store_walk w;
	uint64_t ready = 0;

	for (store_walk_service_tasks(&w, s, service->o.id); (t = store_walk_next(&w));) {
		if (task_is_wanted(t) &&
		    !(task_is_ready(t) && service_task_is_current(s, service, t)))
			return false;
		ready += task_is_wanted(t);
	}
	return ready && ready >= service_replicas(&service->spec);
}

static enum stack_version_result service_result(const struct store *s, const char *stack,
						const struct stack_version *v,
						const struct service_spec *spec, bool replaced,
						char **ret_message)
{
	const struct service *service = stack_service_find(s, stack, spec->name);
	struct service_version own, current;
	const struct template *t;

	if (!stack_service_version(s, stack, v, spec, &own))
		return STACK_UNKNOWN;
	service_version_current(s, service, &current);
	t = store_template(s, service->o.id, service->template_version);
	if (own.origin.number == current.origin.number && !replaced && t && t->images.all.n &&
	    t->image_check &&
	    origin_precedes(store_stack(s, stack), v,
			    &(struct version_origin){.index = t->image_check}))
		return STACK_PROGRESSING;
	/* A replaced job counts through the results of its dependents. */
	if (service->job || strs_has(&v->content.awaited, spec->name))
		return own.origin.number == current.origin.number
			       ? job_result(s, v, service, replaced, ret_message)
			       : STACK_SUCCEEDED;
	/* What another client has left running is kept for a rollback, even while it is monitored.
	 */
	if (!v->o.version.index && version_result_parse(&own) == STACK_PROGRESSING &&
	    service_serves(s, service))
		return STACK_UNKNOWN;
	str_set(ret_message, own.message);
	return version_result_parse(&own);
}

/* ---- One version ---- */

/* Dependencies come first, so the first failure is the cause of the others. */
void stack_version_conclude(const struct store *s, const char *stack, const struct stack_version *v,
			    const struct stack_version *next, struct stack_conclusion *ret)
{
	const struct stack_record *record = store_stack(s, stack);

	*ret = (struct stack_conclusion){.number = v->number};
	for (size_t i = 0; record && i < record->conclusions.n; i++)
		if (record->conclusions.v[i].number == v->number) {
			table_copy(&stack_conclusion_table, ret, &record->conclusions.v[i]);
			return;
		}
	next = next ? next : stack_version_after(s, stack, v->number);
	for (size_t i = 0; i < v->content.services.n && ret->result < STACK_FAILED; i++) {
		const struct service_spec *spec = &v->content.services.v[i];
		auto_free char *why = NULL;
		enum stack_version_result result = service_result(s, stack, v, spec, next, &why);

		ret->result = MAX_OF(ret->result, result);
		if (result >= STACK_FAILED)
			ret->message = xasprintf("%s: %.500s", spec->name,
						 why ? why : "it was rolled back");
	}
	if (record && record->refusal && v->number == record->current && ret->message) {
		auto_free char *cause = ret->message;

		ret->message =
			xasprintf("%s; the stack was not rolled back: %s", cause, record->refusal);
	}
	if (next && ret->result > STACK_UNKNOWN)
		ret->result =
			next->restores ? STACK_ROLLED_BACK : MAX_OF(ret->result, STACK_SUPERSEDED);
}

enum stack_version_result stack_version_result(const struct store *s, const char *stack,
					       const struct stack_version *v)
{
	struct stack_conclusion c;

	stack_version_conclude(s, stack, v, NULL, &c);
	free(c.message);
	return c.result;
}

bool stack_version_describe(const struct store *s, const char *stack, const struct stack_version *v,
			    struct stack_conclusion *ret)
{
	const struct stack_version *next = stack_version_find(s, stack, v->number + 1);
	enum stack_version_result result;
	auto_free char *cause = NULL;

	stack_version_conclude(s, stack, v, NULL, ret);
	if (!next || !next->automatic)
		return !next && store_stack(s, stack)->guard && ret->result >= STACK_FAILED;
	result = stack_version_result(s, stack, next);
	cause = ret->message;
	ret->message =
		xasprintf("%s; the stack %s rolled back to version %" PRIu64 "%s",
			  str_or_empty(cause), result == STACK_PROGRESSING ? "is being" : "was",
			  next->restores, result >= STACK_FAILED ? ", which failed too" : "");
	return result == STACK_PROGRESSING;
}

void stack_commit_conclude(const struct store *s, const char *stack, const struct follow_outcome *o,
			   struct stack_conclusion *ret)
{
	const struct stack_version *v =
		o->version ? stack_version_find(s, stack, o->version) : NULL;

	*ret = (struct stack_conclusion){.result = o->error ? STACK_FAILED : STACK_UNKNOWN,
					 .message = xstrdup(o->error)};
	if (v)
		stack_version_conclude(s, stack, v, NULL, ret);
}

/* ---- Rolling back ---- */

bool stack_tasks_have_drifted(const struct store *s, const char *stack,
			      const struct stack_version *v)
{
	LIST_EACH (spec, &v->content.services) {
		const struct service *service = stack_service_find(s, stack, spec->name);
		struct service_version own, current;
		bool known = stack_service_version(s, stack, v, spec, &own);

		if (!service)
			continue;
		service_version_current(s, service, &current);
		/* The rollback of a service that has failed belongs to the version. */
		if (known && (own.origin.number == current.origin.number ||
			      (own.origin.number + 1 == current.origin.number &&
			       version_result_parse(&own) == STACK_ROLLED_BACK)))
			continue;
		if (!stack_service_has_tasks(s, &service->spec, spec) ||
		    (known && image_pins_differ(&own.images, &current.images)))
			return true;
	}
	return false;
}

/* A rollback that has not finished still rules out the versions that it has undone. */
const struct stack_version *stack_good_version(const struct store *s, const char *stack,
					       const struct stack_version *v)
{
	while (v && stack_version_result(s, stack, v) > STACK_UNKNOWN) {
		bool undoes = v->restores && stack_version_result(s, stack, v) < STACK_FAILED;

		v = stack_version_before(s, stack, undoes ? v->restores + 1 : v->number);
	}
	return v;
}

const struct stack_version *stack_rollback_target(const struct store *s, const char *stack)
{
	const struct stack_version *current = stack_version_find(s, stack, 0), *previous, *v;

	if (!current)
		return NULL;
	previous = stack_version_before(s, stack, current->number);
	if (current->restores && stack_version_result(s, stack, current) < STACK_FAILED)
		return current;
	v = stack_good_version(s, stack,
			       stack_tasks_have_drifted(s, stack, current) ? current : previous);
	if (v)
		return v->number == current->restores ? current : v;
	/* Without a good version, one that was replaced too early to tell is the best there is. */
	for (v = previous; v && stack_version_result(s, stack, v) != STACK_SUPERSEDED;)
		v = stack_version_before(s, stack, v->number);
	return v;
}
