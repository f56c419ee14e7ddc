/*
 * The restart supervisor.
 *
 * It shuts down a wanted task that has exited, or whose node is down, drained or removed. If the
 * restart policy allows, it creates a successor in the same slot and batch. The successor is held
 * at READY until the restart delay has passed and the slot's other tasks have exited, then raised
 * to RUNNING. The wait for them times out after a minute, or longer if they need more time to stop.
 *
 * A job's task may have completed on a node that is down. Its successor is therefore held at READY
 * until it has a node. If the old node returns before that, its report decides whether it starts.
 *
 * With start-first order, a task on a drained node keeps running until its replacement runs or has
 * been unschedulable for LIMIT_DRAIN_WAIT_MS. All history is kept in the tasks, so a new leader
 * makes the same decisions.
 */
#include "manager/controller/move.h"
#include "manager/rules/service_depends.h"
#include "manager/rules/service_spec.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/service.h"
#include "manager/quota/gate.h"
#include "model/service/mount.h"

/* Polling interval for a task on a drained node that an update is about to replace. */
#define UPDATE_POLL_NS NS_PER_SEC

struct controller_restart {
	struct controller controller;
	struct slots slots;
	struct idset tasks;    /* dirty */
	struct idset nodes;    /* dirty: down, drained, removed, or back from being down */
	struct wakes wakes;    /* by task: restart delays and other timeouts */
	struct idset starting; /* wanted tasks that an update has created, and that do not run */
	/* Cache for update_is_stuck(): the service, the result, and when it was computed. */
	char checked_service[ID_CLUSTER_LEN + 1];
	bool is_stuck;
	int64_t checked_ns;
};

static bool restart_node_is_lost(const struct controller_step *step, const struct task *t)
{
	return t->node && !node_keeps_tasks(store_node(step->store, t->node));
}

/* Logs why the task is shut down, followed by `next`. */
static void shutdown_log(const struct controller_step *step, const struct task *t, const char *next)
{
	bool lost = restart_node_is_lost(step, t);

	decision_log(step, &t->o, "%s%s%s%s: %s",
		     lost ? "must leave its node, which is down, drained or removed"
			  : "is in state ",
		     lost ? "" : task_state_name(t->status.state),
		     !lost && str_is_set(t->status.err) ? ", " : "",
		     lost ? "" : str_or_empty(t->status.err), next);
}

static void successor_add(struct controller_step *step, const struct slot *slot,
			  const struct service *svc, const struct task *t, int64_t delay_ns)
{
	bool held = delay_ns > 0 || controller_slot_wait(step, svc, slot, NULL) > 0 ||
		    controller_job_is_in_doubt(svc, slot, NULL);
	enum task_state desired = held ? TASK_READY : TASK_RUNNING;
	struct task *made = t->global ? controller_task_new_on(step, svc, t->node, desired)
				      : controller_task_new(step, svc, t->slot, desired);

	if (t->template_version == made->template_version)
		made->restarts = t->restarts + task_has_finished(t);
	/* It lost its node before it came up, so the update waits for the successor instead. */
	if (t->update && !t->update->up && !t->update->failed && !task_has_finished(t))
		made->update = table_dup(&update_mark_table, t->update);
	if (held)
		made->not_before = step->now_ns + delay_ns;
	quota_inherit(step->store, t, made);
	changes_create(step->out, &made->o);
	shutdown_log(step, t,
		     held ? "its replacement starts after the restart delay, once the slot's other "
			    "tasks have exited"
			  : "its replacement starts immediately");
}

/* Counts the slot's wanted tasks in the given job iteration. */
static size_t slot_wanted_count(const struct slot *slot, uint64_t iteration)
{
	size_t n = 0;

	for (size_t i = 0; i < slot->n; i++)
		n += task_is_wanted(slot_task(slot, i)) &&
		     task_iteration(slot_task(slot, i)) == iteration;
	return n;
}

/* Returns the remaining restart delay (ns) of a task that is held at READY. */
static int64_t held_ns(const struct controller_step *step, const struct task *t)
{
	return t->desired == TASK_READY ? MAX_OF(t->not_before - step->now_ns, 0) : 0;
}

static void restart(struct controller_step *step, const struct slot *slot,
		    const struct service *svc, const struct task *t)
{
	const struct node *node = t->node ? store_node(step->store, t->node) : NULL;
	struct restart_rules rules;

	/* If an older task is still wanted, there will be no successor: the updater retries. */
	for (size_t i = 0; i < slot->n && slot->wanted > 1; i++)
		if (!controller_is_current(step, &slot_task(slot, i)->o))
			return;
	controller_restart_rules(step->store, svc, t, &rules);
	controller_task_desire(step, t, TASK_SHUTDOWN);
	if (t->global && !controller_global_fits(step->store, svc, node)) {
		/* The global orchestrator creates a task when the node qualifies again. */
		shutdown_log(step, t, "not replaced while the node is ineligible");
		return;
	}
	if (slot_wanted_count(slot, task_iteration(t)) != 1)
		return;
	if (t->iteration && controller_job_is_done(step->store, slot, task_iteration(t))) {
		shutdown_log(step, t, "not replaced, because its slot has completed");
		return;
	}
	if (!controller_may_restart(step->store, slot, svc, t)) {
		shutdown_log(step, t, "its restart policy allows no replacement");
		return;
	}
	successor_add(step, slot, svc, t,
		      restart_node_is_lost(step, t) ? held_ns(step, t) : rules.delay);
}

/* Starts a task that is held at READY if it is due, and otherwise schedules a wake-up. */
static void raise_when_due(struct controller_restart *c, struct controller_step *step,
			   const struct slot *slot, const struct service *svc, const struct task *t)
{
	int64_t due = t->not_before, wait = controller_slot_wait(step, svc, slot, t);
	bool in_doubt = controller_job_is_in_doubt(svc, slot, t);

	if (in_doubt && t->status.state < TASK_ASSIGNED)
		return;
	/* It may have been pending for long, so in that case the wait starts with its last report.
	 */
	if (wait)
		due = MAX_OF(due, (in_doubt ? t->o.updated : t->o.created) + wait);
	if (step->now_ns < due) {
		wakes_set(&c->wakes, t->o.id, due);
		return;
	}
	controller_task_desire(step, t, controller_task_goal(svc));
	decision_log(step, &t->o, "may start now");
}

/*
 * Removes a job's task that has not started if its slot has completed, and returns true. One that
 * has started may finish, because interrupting it could do more harm.
 */
static bool spare_remove(struct controller_step *step, const struct slot *slot,
			 const struct task *t)
{
	if (!t->iteration || !slot || t->status.state >= TASK_STARTING ||
	    !controller_job_is_done(step->store, slot, task_iteration(t)))
		return false;
	controller_task_desire(step, t, TASK_REMOVE);
	decision_log(step, &t->o, "is removed: an earlier task of its slot has completed");
	return true;
}

/* Shuts down a task of an earlier, overlapping iteration if it loses its node. No restart. */
static void earlier_iteration_step(struct controller_step *step, const struct task *t)
{
	if (!task_state_final(t->status.state) && restart_node_is_lost(step, t))
		controller_task_desire(step, t, TASK_SHUTDOWN);
}

/* Returns true if the task is the unsettled replacement for a task on a drained node. */
static bool is_drain_move(const struct task *t)
{
	return t->move && t->move->of && !t->move->run && !t->move->up && !t->move->failed &&
	       task_is_wanted(t);
}

/*
 * Returns true if an update's new task has been unschedulable for LIMIT_DRAIN_WAIT_MS or has missed
 * its start deadline. Otherwise sets *ret_due to when that will be the case.
 */
static bool task_is_stuck(const struct controller_step *step, const struct service *svc,
			  const struct task *cur, int64_t *ret_due)
{
	struct move_rules rules;
	int64_t due;

	*ret_due = INT64_MAX;
	if (cur->status.state == TASK_RUNNING)
		return false;
	if (move_is_unschedulable(cur, step->now_ns, ret_due))
		return true;
	move_rules_of(svc, &rules);
	due = cur->o.created + rules.deadline;
	*ret_due = MIN_OF(*ret_due, due);
	return step->now_ns >= due;
}

/* Returns true if any new task of the update is stuck, which blocks the positions after it. */
static bool update_is_stuck(struct controller_restart *c, const struct controller_step *step,
			    const struct service *svc)
{
	int64_t due;

	/* Cache the result, because all of its tasks on drained nodes ask in the same step. */
	if (c->checked_ns == step->now_ns && strcmp(c->checked_service, svc->o.id) == 0)
		return c->is_stuck;
	(void)snprintf(c->checked_service, sizeof c->checked_service, "%s", svc->o.id);
	c->checked_ns = step->now_ns;
	c->is_stuck = false;
	for (struct idset_entry *at = c->starting.head; at && !c->is_stuck; at = at->next) {
		const struct task *t = store_task(step->store, at->id);

		c->is_stuck = t && strcmp(t->service, svc->o.id) == 0 &&
			      t->template_version == svc->template_version && task_is_wanted(t) &&
			      task_is_stuck(step, svc, t, &due);
	}
	return c->is_stuck;
}

/* Returns true if the update has failed too often in this slot to be worth waiting for. */
static bool update_has_failed(const struct controller_step *step, const struct slot *slot,
			      const struct service *svc)
{
	for (size_t i = slot->n; i > 0; i--) {
		const struct task *t = slot_task(slot, i - 1);

		if (t->update && t->update->run == svc->update.number && t->update->failed)
			return t->restarts + 1 >= LIMIT_MOVE_FAILURES ||
			       !controller_may_restart(step->store, slot, svc, t);
	}
	return false;
}

/* Returns true if the updater will soon replace this task. It does drained nodes first. */
static bool update_will_replace(struct controller_restart *c, const struct controller_step *step,
				const struct slot *slot, const struct service *svc,
				const struct task *t)
{
	const struct update_status *u = svc->update_status;
	const struct node *n = store_node(step->store, t->node);

	if (service_update_is_over(svc))
		return false;
	if (!u)
		return true; /* the update has not started yet */
	if (!update_is_in_progress(u) || update_has_failed(step, slot, svc))
		return false;
	if (service_is_held(svc)) /* its dependencies may yet be met during the drain */
		return step->now_ns <
		       MAX_OF(u->started, n->o.updated) + LIMIT_DRAIN_WAIT_MS * NS_PER_MS;
	return !update_is_stuck(c, step, svc);
}

/*
 * Keeps a task on a drained node running until its replacement runs. The replacement is created
 * here, or by the updater if the task is outdated anyway. Returns false if none is coming, so the
 * task must stop now.
 */
static bool drain(struct controller_restart *c, struct controller_step *step,
		  const struct slot *slot, const struct service *svc, const struct task *t)
{
	struct move_rules rules;
	int64_t again = 0;

	if (!service_canary(svc) && !service_task_is_current(step->store, svc, t)) {
		wakes_set(&c->wakes, t->o.id, step->now_ns + UPDATE_POLL_NS);
		return update_will_replace(c, step, slot, svc, t);
	}
	move_rules_of(svc, &rules);
	for (size_t i = 0; i < slot->n; i++) {
		const struct move_mark *m = slot_task(slot, i)->move;

		/* Wait for any move that is already in progress in the slot. */
		if (!controller_is_current(step, &slot_task(slot, i)->o) ||
		    move_is_starting(slot_task(slot, i)) || is_drain_move(slot_task(slot, i)))
			return true;
		if (m && m->of && m->failed && strcmp(m->of, t->o.id) == 0)
			again = MAX_OF(again, m->failed + rules.again);
	}
	if (step->now_ns < again)
		wakes_set(&c->wakes, t->o.id, again);
	else
		move_begin(step, svc, t, 0, NULL);
	return true;
}

/* Advances a drain move. Returns false if `t` should now be handled like any other task. */
static bool drain_move_step(struct controller_restart *c, struct controller_step *step,
			    const struct service *svc, const struct task *t)
{
	const struct task *old = store_task(step->store, t->move->of);
	struct move_rules rules;
	int64_t until, due;
	enum move_state state;

	move_rules_of(svc, &rules);
	state = move_evaluate(step->store, &rules, t, step->now_ns, &until);
	if (state == MOVE_RUNS) {
		move_settle(step, t);
		return true;
	}
	if (!old || !task_is_wanted(old))
		return false;
	if (state != MOVE_STARTING || restart_node_is_lost(step, t))
		move_count_failure(step, t, old);
	else if (move_is_unschedulable(t, step->now_ns, &due))
		move_settle(step, t); /* stop the old task; the new one stays pending */
	else
		wakes_set(&c->wakes, t->o.id, MIN_OF(until, due));
	return true;
}

/*
 * Handles a task on a drained node whose start-first replacement was created by the updater. As
 * with a drain move, the old task is shut down if the new one is stuck.
 */
static void older_task_step(struct controller_restart *c, struct controller_step *step,
			    const struct slot *slot, const struct service *svc,
			    const struct task *t)
{
	const struct task *newer = slot_wanted(slot);
	int64_t due;
	bool waits = move_drains(step->store, svc, t);
	/* Its moves failed too often in an earlier drain, so it waits for no replacement. */
	bool gave_up =
		t->move && t->move->tries >= LIMIT_MOVE_FAILURES && restart_node_is_lost(step, t);

	if (!newer || newer->move || !(waits || gave_up) || !controller_is_current(step, &newer->o))
		return;
	/* The newer task is about to stop without a successor, so this one must provide that. */
	if (task_state_final(newer->status.state) || restart_node_is_lost(step, newer))
		wakes_set(&c->wakes, t->o.id, step->now_ns + UPDATE_POLL_NS);
	else if (gave_up || task_is_stuck(step, svc, newer, &due))
		controller_task_desire(step, t, TASK_SHUTDOWN);
	else
		wakes_set(&c->wakes, t->o.id,
			  MIN_OF(due, step->now_ns + LIMIT_DRAIN_WAIT_MS * NS_PER_MS));
}

/*
 * A node is marked down after a few seconds of silence, which is too soon to abandon the data in a
 * local volume. Returns whether the task stays on its node for now.
 */
static bool volume_wait(struct controller_restart *c, const struct controller_step *step,
			const struct task *t)
{
	const struct node *n = t->node ? store_node(step->store, t->node) : NULL;
	const struct template *tpl;
	int64_t until;

	if (!n || n->status.state != NODE_DOWN || n->spec.availability == AVAILABILITY_DRAIN ||
	    task_state_final(t->status.state))
		return false;
	until = n->o.updated + LIMIT_VOLUME_WAIT_MS * NS_PER_MS;
	tpl = store_template(step->store, t->service, t->template_version);
	if (step->now_ns >= until || !tpl || !mounts_local_volume(&tpl->spec))
		return false;
	wakes_set(&c->wakes, t->o.id, until);
	return true;
}

static void task_step(struct controller_restart *c, struct controller_step *step, const char *id)
{
	const struct task *t = store_task(step->store, id);
	const struct service *svc = t ? store_service(step->store, t->service) : NULL;
	const struct slot *slot = t ? slots_of(&c->slots, t) : NULL;

	wakes_clear(&c->wakes, id);
	if (!svc || svc->pending_delete || svc->one_off || !task_is_wanted(t) ||
	    task_is_canary(t) || spare_remove(step, slot, t))
		return;
	if (task_iteration(t) != service_iteration(svc)) {
		earlier_iteration_step(step, t);
		return;
	}
	if (service_is_job(&svc->spec) && t->status.state == TASK_COMPLETE)
		return; /* a completed job task stays as it is */
	/*
	 * Wait if events are outstanding. Compare the task counts too, because the updater may have
	 * added a task to the slot without changing this one.
	 */
	if (!slot || !slot_has(slot, t) ||
	    slots_find(&c->slots, t->service)->tasks !=
		    store_service_task_count(step->store, t->service)) {
		step->behind = true;
		return;
	}
	if (is_drain_move(t) && drain_move_step(c, step, svc, t))
		return;
	if (slot_wanted(slot) != t) { /* an older task that is waiting for its replacement */
		older_task_step(c, step, slot, svc, t);
		return;
	}
	if (volume_wait(c, step, t) ||
	    (move_drains(step->store, svc, t) && drain(c, step, slot, svc, t)))
		return;
	/*
	 * A task that fails during preparation, for example on a missing image, ends before its
	 * restart delay is over. Replacing it at once would cause a tight loop.
	 */
	if (task_state_final(t->status.state) && held_ns(step, t) && !restart_node_is_lost(step, t))
		wakes_set(&c->wakes, id, t->not_before);
	else if (task_state_final(t->status.state) || restart_node_is_lost(step, t))
		restart(step, slot, svc, t);
	else if (t->desired == TASK_READY)
		raise_when_due(c, step, slot, svc, t);
}

/* Marks the node's wanted tasks dirty, and the wanted task of each slot that has a task there. */
static void node_tasks_mark(struct controller_restart *c, const struct store *s, const char *id)
{
	const struct task *t, *wanted;
	const struct slot *slot;
	struct store_walk w;

	store_walk_node_tasks(&w, s, id);
	while ((t = store_walk_next(&w))) {
		slot = slots_of(&c->slots, t);
		wanted = slot ? slot_wanted(slot) : NULL;
		if (wanted)
			(void)idset_add(&c->tasks, wanted->o.id);
		if (wanted != t && task_is_wanted(t))
			(void)idset_add(&c->tasks, t->o.id);
	}
}

static int64_t restart_step(struct controller *controller, struct controller_step *step)
{
	struct controller_restart *c =
		container_of(controller, struct controller_restart, controller);
	size_t start = step->out->n, visits = 0;

	IDSET_EACH (node, &c->nodes) {
		if (idset_count(&c->tasks) > CONTROLLER_VISITS || visits > CONTROLLER_VISITS / 2)
			break;
		visits += 1 + store_node_task_count(step->store, node->id);
		node_tasks_mark(c, step->store, node->id);
		(void)idset_remove(&c->nodes, node->id);
	}
	controller_wake(&c->wakes, &c->tasks, step->now_ns);
	IDSET_EACH (entry, &c->tasks) {
		size_t before = step->out->n;

		if (!controller_fits(step, start) || ++visits > CONTROLLER_VISITS)
			return step->now_ns;
		task_step(c, step, entry->id);
		if (controller_is_clean(step, before))
			(void)idset_remove(&c->tasks, entry->id);
	}
	if (idset_count(&c->tasks) || idset_count(&c->nodes))
		return step->now_ns;
	return wakes_next(&c->wakes);
}

static bool task_needs_check(const struct store *s, const struct task *old, const struct task *t)
{
	if (!task_is_wanted(t))
		return false;
	if (task_state_final(t->status.state) || t->desired == TASK_READY || is_drain_move(t))
		return true;
	return t->node && (!old || !old->node || task_is_canary(old)) &&
	       !node_keeps_tasks(store_node(s, t->node));
}

/* Marks the tasks of a job's slot that have not started, because another may have completed. */
static void job_slot_touch(struct controller_restart *c, const struct slot *slot)
{
	for (size_t i = 0; slot && slot->n > 1 && i < slot->n; i++)
		if (task_is_wanted(slot_task(slot, i)) &&
		    slot_task(slot, i)->status.state < TASK_STARTING)
			(void)idset_add(&c->tasks, slot_task(slot, i)->o.id);
}

static void restart_task_event(struct controller *controller, const struct store *s,
			       const struct task *old, const struct task *cur)
{
	struct controller_restart *c =
		container_of(controller, struct controller_restart, controller);
	const struct task *t = cur ? cur : old, *wanted;
	const struct slot *slot;

	slots_event(&c->slots, old, cur);
	if (cur && cur->update && task_is_wanted(cur) && cur->status.state != TASK_RUNNING)
		(void)idset_add(&c->starting, t->o.id);
	else if (t->update)
		(void)idset_remove(&c->starting, t->o.id);
	if (cur && task_needs_check(s, old, cur))
		(void)idset_add(&c->tasks, cur->o.id);
	if (t->iteration)
		job_slot_touch(c, slots_of(&c->slots, t));
	if (cur && !task_is_over(cur) && task_is_wanted(cur))
		return;
	slot = slots_of(&c->slots, t);
	wanted = slot ? slot_wanted(slot) : NULL;
	if (wanted && task_needs_check(s, NULL, wanted))
		(void)idset_add(&c->tasks, wanted->o.id);
}

static void restart_node_event(struct controller *controller, const struct store *s,
			       const struct node *old, const struct node *cur)
{
	struct controller_restart *c =
		container_of(controller, struct controller_restart, controller);

	/* A node that comes back may have tasks that were waiting for it. */
	if (!node_keeps_tasks(cur) || (old && old->status.state == NODE_DOWN))
		(void)idset_add(&c->nodes, (cur ? cur : old)->o.id);
}

/* The updater alone manages canaries. */
static void restart_init(struct controller *controller)
{
	container_of(controller, struct controller_restart, controller)->slots.view = SLOTS_REGULAR;
}

static void restart_done(struct controller *controller)
{
	struct controller_restart *c =
		container_of(controller, struct controller_restart, controller);

	slots_done(&c->slots);
	idset_done(&c->tasks);
	idset_done(&c->nodes);
	idset_done(&c->starting);
	wakes_done(&c->wakes);
}

static const struct controller_class restart_class = {
	.name = "restart",
	.size = sizeof(struct controller_restart),
	.init = restart_init,
	.done = restart_done,
	.derives = {KIND_TASK},
	.task = restart_task_event,
	.node = restart_node_event,
	.step = restart_step,
};

struct controller *controller_restart_new(void)
{
	return controller_new(&restart_class);
}
