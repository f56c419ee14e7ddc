/*
 * The state machine of a move, restore or failover. See docs/design/volumes.md.
 */
#include "base/clock.h"
#include "base/limits/swarm/volumes.h"
#include "base/str.h"
#include "manager/controller/job_one_off.h"
#include "manager/controller/volumes_impl.h"
#include "manager/rules/service_sticky.h"
#include "model/value/one_off.h"

#define CHOOSE_AGAIN_NS (5 * NS_PER_SEC)

static void phase_enter(struct slot_step *x, struct slot_operation *op, enum operation_phase phase)
{
	bool has_order = phase != OPERATION_STOPPING && phase < OPERATION_SUCCEEDED;

	op->phase = phase;
	op->done = false;
	str_set(&op->waiting, NULL);
	free(op->step);
	op->step = has_order ? slot_step_id(x, "") : NULL;
	if (phase == OPERATION_STOPPING)
		op->stopped = x->step->now_ns;
	/* A task on a node that is down may still run, but not beyond its lease. */
	if (phase == OPERATION_INSTALLING && op->kind == OPERATION_RESTORE && x->d->standby)
		op->fences = x->d->standby->lease.id && str_same(x->d->standby->node, op->to) &&
			     !node_id_is_ready(x->store, op->from);
	if (phase >= OPERATION_SUCCEEDED)
		op->ended = x->step->now_ns;
}

/* With `copy`, the node renames the volumes only if it has installed that copy. */
static void leftover_add(struct slot_step *x, enum leftover_kind kind, const char *node,
			 const char *copy)
{
	struct slot_leftover *left = LIST_ADD(&x->d->leftovers);

	*left = (struct slot_leftover){.kind = kind, .node = xstrdup(node), .copy = xstrdup(copy)};
	LIST_EACH (volume, &x->d->volumes)
		strmap_set(&left->volumes, volume->key, volume->value);
}

static bool uses_standby(const struct slot_step *x, const struct slot_operation *op)
{
	return x->d->standby && op->copy && str_same(op->copy, x->d->standby->copy);
}

static void operation_fail(struct slot_step *x, struct slot_operation *op)
{
	/* A node that reports a failed installation has changed nothing. */
	if (op->phase == OPERATION_INSTALLING && !op->done) {
		leftover_add(x, LEFTOVER_STALE, op->to, op->copy);
		if (uses_standby(x, op))
			standby_reset(x, false);
	}
	if (operation_revokes_lease(op) && x->d->standby)
		table_done(&writer_lease_table, &x->d->standby->lease);
	phase_enter(x, op, OPERATION_FAILED);
}

static void slot_bind(const struct slot_step *x, const char *node)
{
	struct service *edit = object_clone(&x->svc->o);
	struct bytes installed = slot_volumes_digest(x->d);

	table_free(&sticky_status_table, edit->sticky);
	edit->sticky = service_sticky_derive(x->store, x->svc);
	service_sticky_bind(x->store, edit->sticky, x->d->slot, node, true);
	sticky_digest_remove(&sticky_slot_put(edit->sticky, x->d->slot)->left, &installed);
	free(installed.p);
	changes_update(x->step->out, &x->svc->o, &edit->o, x->step->now_ns);
}

/* The binding and the end of the hold are in one batch, so no task sees one without the other. */
static void operation_commit(struct slot_step *x, struct slot_operation *op)
{
	struct slot_data *d = x->d;
	bool moved = op->kind == OPERATION_MOVE;

	if (op->from && !str_same(op->from, op->to))
		leftover_add(x, moved ? LEFTOVER_STALE : LEFTOVER_DIVERGED, op->from, NULL);
	if (uses_standby(x, op))
		table_done(&slot_standby_table, d->standby);
	if (!moved || (d->standby && str_same(d->standby->node, op->to)))
		standby_reset(x, op->kind != OPERATION_FAILOVER &&
					 node_id_is_ready(x->store, op->from));
	else if (d->standby)
		table_done(&writer_lease_table, &d->standby->lease);
	/* The slot has made no backup yet, as after a rebuild, but its data has one. */
	if (op->snapshot && d->backup && !d->backup->succeeded) {
		d->backup->succeeded = op->taken;
		d->backup->bytes = op->progress.total;
	}
	str_set(&d->node, op->to);
	if (x->svc)
		slot_bind(x, op->to);
	phase_enter(x, op, OPERATION_SUCCEEDED);
}

/* Returns an error if the operation cannot go on. */
static int operation_check(struct slot_step *x, const struct slot_operation *op, struct err *e)
{
	bool copying = op->phase == OPERATION_COPYING;
	int64_t patience = copying ? LIMIT_COPYING_DOWN_S : 0;
	bool lapsed = x->d->standby && x->d->standby->lease.lapsed; /* so a failover is waiting */
	struct strmap volumes = {0};
	bool same;

	if (op->to && !store_node(x->store, op->to))
		return err_set(e, -ENOENT, "the target node was removed");
	if (operation_is_irrevocable(op))
		return 0;
	if (!x->svc || sticky_mode_of(&x->svc->spec.labels) != STICKY_ALWAYS)
		return err_set(e, -ENOENT, "the service was removed, or is no longer sticky");
	if (!str_same(op->from, sticky_node(x->svc->sticky, x->d->slot)))
		return err_set(e, -ESTALE, "the slot was released or bound to another node");
	(void)slot_volumes_read(x->svc, x->d->slot, &volumes, NULL);
	same = volumes.n == x->d->volumes.n;
	LIST_EACH (volume, &volumes)
		same = same && strmap_get(&x->d->volumes, volume->key);
	strmap_done(&volumes);
	if (!same)
		return err_set(e, -ESTALE, "an update has changed the service's volumes");
	if (op->kind == OPERATION_MOVE && op->phase != OPERATION_INSTALLING &&
	    slot_node_is_lost(x, op->from, lapsed ? 0 : patience))
		return err_set(e, -EHOSTDOWN, "node %.64s is down",
			       node_id_name(x->store, op->from));
	/* Giving up a failover helps only if the task can then run on its own node. */
	if (op->to && slot_node_is_lost(x, op->to, patience) &&
	    (op->kind != OPERATION_FAILOVER || node_id_is_ready(x->store, op->from)))
		return err_set(e, -EHOSTDOWN, "node %.64s is down", node_id_name(x->store, op->to));
	if (op->snapshot && copying && !store_repository(x->store))
		return err_set(e, -ENOENT, "backups were disabled");
	return 0;
}

/*
 * Prefers a node that has the data already: the slot's own for a restore, and the standby for a
 * move. A restore's next choice is a standby that can end the old task's lease.
 */
static const char *target_choose(const struct slot_step *x, const struct slot_operation *op,
				 struct err *e)
{
	const char *own = op->kind == OPERATION_RESTORE ? op->from : NULL;
	const char *standby = x->d->standby ? x->d->standby->node : NULL;

	if (own && slot_target_fits(x, own, NULL) == 0)
		return own;
	if (standby && (op->kind == OPERATION_MOVE || x->d->standby->lease.id) &&
	    slot_target_fits(x, standby, NULL) == 0)
		return standby;
	return slot_target_choose(x, false, e);
}

/* Chooses the target and gives the first order. A restore waits for a node that can take it. */
static int copying_begin(struct slot_step *x, struct slot_operation *op, struct err *e)
{
	const struct slot_standby *standby = x->d->standby;

	if (op->to && slot_target_fits(x, op->to, e) < 0)
		return e->code;
	if (!op->to)
		op->to = xstrdup(target_choose(x, op, e));
	if (!op->to && op->kind == OPERATION_MOVE)
		return e->code;
	if (!op->to) {
		str_set(&op->waiting, e->msg);
		(void)slot_step_reached(x, x->step->now_ns + CHOOSE_AGAIN_NS);
		return 0;
	}
	op->copy = op->kind == OPERATION_MOVE && standby && str_same(standby->node, op->to)
			   ? xstrdup(standby->copy)
			   : slot_step_id(x, "");
	phase_enter(x, op, OPERATION_COPYING);
	return 0;
}

/* Stops the slot's tasks. Returns true once all have ended, except on nodes that are down. */
static bool slot_stop(struct slot_step *x)
{
	const struct service *job = slot_one_off_job(x->store, x->d);
	bool wanted = false, runs = false;
	const struct task *t;
	struct store_walk w;

	for (store_walk_service_tasks(&w, x->store, x->d->service); (t = store_walk_next(&w));) {
		if (t->slot != x->d->slot || !t->node)
			continue;
		wanted |= task_is_live(t);
		runs |= !task_is_over(t) && controller_task_node_up(x->store, t);
	}
	if (wanted)
		controller_slot_follow(x->step, x->svc, x->d->slot, NULL);
	/* Only a failover begins despite a job, which must not run on the former node later. */
	if (job && job->one_off->task)
		job_one_off_stop(x->step, job, "its volumes were failed over to another node");
	else if (job)
		(void)slot_step_reached(x, x->step->now_ns + NS_PER_SEC);
	return !wanted && !runs && !job;
}

static int operation_advance(struct slot_step *x, struct slot_operation *op, struct err *e)
{
	if (op->phase == OPERATION_COPYING && !op->copy)
		return copying_begin(x, op, e);
	if (op->phase == OPERATION_COPYING && op->done && op->prepared &&
	    node_id_is_ready(x->store, op->to)) {
		if (slot_target_fits(x, op->to, e) < 0)
			return e->code;
		if ((op->kind == OPERATION_MOVE || str_same(op->from, op->to)) &&
		    slot_volumes_user(x->store, x->d))
			return err_set(
				e, -EBUSY,
				"another task on node %.64s uses one of its volumes; stop it first",
				node_id_name(x->store, op->from));
		phase_enter(x, op, OPERATION_STOPPING);
	}
	if (op->phase == OPERATION_STOPPING && slot_stop(x))
		phase_enter(x, op,
			    op->kind == OPERATION_MOVE ? OPERATION_FINISHING
						       : OPERATION_INSTALLING);
	if (op->phase == OPERATION_FINISHING && op->done) {
		if (slot_target_fits(x, op->to, e) < 0)
			return e->code;
		phase_enter(x, op, OPERATION_INSTALLING);
	}
	if (op->phase == OPERATION_INSTALLING && op->done)
		operation_commit(x, op);
	return 0;
}

void operation_step(struct slot_step *x, struct slot_operation *op)
{
	struct err e = ERR_INIT;
	bool reported = op->error != NULL;

	/* A task may have been assigned just before the restore, and bound the slot only then. */
	if (op->kind == OPERATION_RESTORE && op->phase == OPERATION_COPYING && !op->from &&
	    x->svc) {
		op->from = xstrdup(sticky_node(x->svc->sticky, x->d->slot));
		str_set(&x->d->node, op->from);
	}
	if (!reported && operation_check(x, op, &e) == 0 && operation_advance(x, op, &e) == 0)
		return;
	if (!reported) {
		op->error = xstrdup(err_text(&e));
		op->done = false;
	}
	operation_fail(x, op);
}
