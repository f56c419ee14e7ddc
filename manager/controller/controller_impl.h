/*
 * What the cores share: how they look at the store, and how they write a task. Private to the
 * cores.
 *
 * Two rules make a core safe whatever becomes of its changes. What is dirty stays dirty until a
 * step has looked at it and found nothing to do: a batch that was refused or lost is made again.
 * And what a core derived from events may lag behind the store that a step is given (a fork with
 * other changes of the same entry): an object is changed only while the store has it as it was
 * derived from, else it waits for its events.
 */
#pragma once

#include "manager/controller/controller.h"
#include "manager/controller/slots.h"
#include "manager/controller/wakes.h"
#include "manager/store/idset.h"

/* Changes that one core makes in one step: bounds the time that a step takes. */
#define CONTROLLER_SLICE 250
/* Objects that a step looks at when it may have to look at all of them. */
#define CONTROLLER_LOOKS 5000

/* Whether the step may add more; `start` is out->n at its beginning. */
static inline bool controller_fits(struct controller_step *step, size_t start)
{
	return step->out->n - start < CONTROLLER_SLICE && changes_fit(step->out);
}

/* Whether the store has the object just so; if not, what is being looked at stays dirty. */
static inline bool controller_is_current(struct controller_step *step, const struct object *o)
{
	bool ret = store_get(step->store, o->kind, o->id) == o;

	step->behind |= !ret;
	return ret;
}

/* After a look at something dirty: whether it needs no further one. `before` is out->n before. */
static inline bool controller_is_clean(struct controller_step *step, size_t before)
{
	bool ret = step->out->n == before && !step->behind;

	step->behind = false;
	return ret;
}

/*
 * Tells what was decided about an object, and why: "task web.3.ID goes to node …". For the log at
 * debug level; where nobody listens, not even the arguments are worked out.
 */
#define decision_log(step, o, ...)                                   \
	do {                                                         \
		if ((step)->say)                                     \
			decision_log_line((step), (o), __VA_ARGS__); \
	} while (0)
void decision_log_line(const struct controller_step *step, const struct object *o, const char *fmt,
		       ...) __attribute__((format(printf, 3, 4)));

/* What is due is dirty. */
void controller_wake(struct wakes *wakes, struct idset *dirty, int64_t now_ns);
/* Changes the task's desired state. */
void controller_task_desire(struct controller_step *step, const struct task *t,
			    enum task_state desired);
/* A copy of the task with a new status, to be given to changes_update(). */
struct task *controller_task_status(struct controller_step *step, const struct task *t,
				    enum task_writer writer, enum task_state state,
				    const char *message, const char *err);
/*
 * A new task of the service's template and iteration as they are now, to be given to
 * changes_create(): in a slot, or on a node. `desired` is TASK_RUNNING or TASK_READY; a job's tasks
 * run to their end, which is TASK_COMPLETE.
 */
struct task *controller_task_new(struct controller_step *step, const struct service *svc,
				 uint64_t slot, enum task_state desired);
struct task *controller_task_new_on(struct controller_step *step, const struct service *svc,
				    const char *node, enum task_state desired);
/* What a task of the service that is to be started is wanted to be. */
enum task_state controller_task_goal(const struct service *svc);
/*
 * Whether the restart policy lets another task follow `t`, which has ended or must leave its node.
 * `slot` is the task's. It is the same whenever it is asked: attempts are counted up to its end.
 */
bool controller_may_restart(const struct store *s, const struct slot *slot,
			    const struct service *svc, const struct task *t);
/*
 * Whether `t` has ended for good by the policy of its own template, whatever the service has now:
 * nothing but an update, or a job's next iteration, starts another in its place.
 */
bool controller_has_given_up(const struct store *s, const struct slot *slot,
			     const struct service *svc, const struct task *t);
/* The rules that count for the task: those of its template. A job's tasks are never run again. */
void controller_restart_rules(const struct store *s, const struct service *svc,
			      const struct task *t, struct restart_rules *ret);
/* Whether a global service has its task on the node. Room for it is the scheduler's to judge. */
bool controller_global_fits(const struct service *svc, const struct node *n);
/*
 * A job's tasks of earlier iterations in the slot: those that have not ended are removed (unless
 * the job's schedule lets them run on), the others stay as history for as many iterations as the
 * schedule says, or as the cluster keeps tasks of a slot.
 */
void controller_job_retire(struct controller_step *step, const struct service *svc,
			   const struct slot *slot);
/*
 * What stands in the slot for the service's current iteration: the newest wanted task, else the
 * newest that is not to be removed, or NULL.
 */
const struct task *controller_slot_current(const struct service *svc, const struct slot *slot);
/* Whether the node of the task is there and up. */
bool controller_task_node_up(const struct store *s, const struct task *t);
/*
 * Until when, in ns, none of the job's present iteration may run beside the task, which is of an
 * earlier one and is still stopping; 0: it may.
 */
int64_t controller_job_wait(const struct controller_step *step, const struct service *svc,
			    const struct task *t);
/*
 * How long a new task of the service is to wait at most for what still runs in the slot, or will
 * (`except`, or NULL, apart), in ns; 0: for nothing.
 */
int64_t controller_slot_wait(const struct controller_step *step, const struct service *svc,
			     const struct slot *slot, const struct task *except);
