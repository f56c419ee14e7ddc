/*
 * Allocating tasks: one address per family in each network, then from NEW to PENDING.
 */
#include <stdio.h>
#include <string.h>

#include "manager/controller/allocator/allocator.h"
#include "model/problem/reason.h"
#include "model/swarm/status_codes.h"

#define PENDING_MESSAGE "pending task scheduling"

static bool task_is_new(const struct task *t)
{
	return t && t->status.state == TASK_NEW && task_is_wanted(t);
}

static bool task_holds(const struct task *t)
{
	return t && t->networks.n && !task_is_over(t);
}

static void networks_hold(struct controller_allocator *c, const struct task *t, bool hold)
{
	LIST_EACH (a, &t->networks)
		STRS_EACH (address, &a->addresses)
			alloc_network_hold(c, a->network, address, hold);
}

void alloc_task_event(struct controller *controller, const struct store *s, const struct task *old,
		      const struct task *cur)
{
	struct controller_allocator *c =
		container_of(controller, struct controller_allocator, controller);
	bool had = task_holds(old), has = task_holds(cur);

	/* A task's networks never change once it is PENDING. */
	if (had && !(has && old->status.state >= TASK_PENDING)) {
		networks_hold(c, old, false);
		c->freed = true;
	}
	if (has && !(had && old->status.state >= TASK_PENDING))
		networks_hold(c, cur, true);
	if (task_is_new(cur) && !task_is_new(old))
		(void)idset_add(&c->tasks, cur->o.id);
	if (task_is_new(old) && !task_is_new(cur)) {
		(void)idset_remove(&c->tasks, old->o.id);
		(void)idset_remove(&c->waiting, old->o.id);
	}
	alloc_ingress_task_event(c, s, old, cur);
}

static int attachment_add(struct controller_allocator *c, const struct store *s, struct task *t,
			  const char *id, const struct strs *aliases, struct err *e)
{
	struct alloc_network *n = alloc_network_find(c, id);
	const struct network *net = store_network(s, id);
	struct attachment *a;

	if (!net)
		return err_set(e, -ENOENT, "network %s was removed", id);
	if (!n)
		return alloc_network_missing(c, s, id, e);
	a = LIST_ADD(&t->networks);
	a->network = xstrdup(id);
	for (size_t i = 0; aliases && i < aliases->n; i++)
		strs_add(&a->aliases, aliases->v[i]);
	if (!n->vni)
		return 0;
	if (c->freed && n->full_until > c->retries)
		return err_set(e, -EBUSY, "others are waiting for an address in %s",
			       net->spec.name);
	return alloc_addresses(c, n, net->spec.name, &a->addresses, e);
}

static int networks_fill(struct controller_allocator *c, const struct store *s, struct task *t,
			 struct err *e)
{
	const struct template *template = store_template(s, t->service, t->template_version);
	const struct service *svc = store_service(s, t->service);
	int rc = 0;

	if (!template || !svc)
		return err_set(e, -ENOENT, "the task's service was removed");
	if (alloc_blocked_reason(c, svc->o.id))
		return err_set(e, -ENOSPC, "%s", alloc_blocked_reason(c, svc->o.id));
	if (idset_has(&c->dirty_services, svc->o.id))
		return err_set(e, -EAGAIN, "service %s is being allocated", svc->o.id);
	LIST_EACH (a, &template->spec.networks) {
		if (rc == 0 && a->target && !network_is_predefined(a->target))
			rc = attachment_add(c, s, t, a->target, &a->aliases, e);
	}
	if (rc == 0)
		alloc_ingress_task_fill(c, s, t);
	return rc;
}

/* Returns true if the task is a held successor, and the old task's exit would give it addresses. */
static bool awaits_old_address(const struct store *s, const struct task *partial)
{
	const struct task *old =
		task_replaces(partial) ? store_task(s, task_replaces(partial)) : NULL;

	if (!task_holds(old) || !partial->networks.n)
		return false;
	LIST_EACH (a, &old->networks)
		if (strcmp(a->network, partial->networks.v[partial->networks.n - 1].network) == 0)
			return true;
	return false;
}

/* Records in the task's status why it is blocked. It is retried when something is freed. */
static void task_wait(struct controller_allocator *c, struct controller_step *step,
		      const struct task *t, bool inherits, const char *why)
{
	enum task_wait wait = inherits ? TASK_WAIT_ADDRESS : task_wait_of(&t->status);
	struct task *edit;

	if (t->status.err && strcmp(t->status.err, why) == 0) {
		(void)idset_add(&c->waiting, t->o.id);
		return;
	}
	decision_log(step, &t->o, "is waiting: %s", why);
	edit = controller_task_status(step, t, WRITER_ALLOCATOR, TASK_NEW,
				      wait ? task_wait_message(wait) : t->status.message, why);
	edit->status.wait = wait;
	str_set(&edit->status.reason, REASON_NETWORK);
	changes_update(step->out, &t->o, &edit->o, step->now_ns);
}

static void networks_log(const struct controller_step *step, const struct task *t)
{
	LIST_EACH (a, &t->networks)
		STRS_EACH (address, &a->addresses)
			decision_log(step, &t->o, "is assigned address %s in network %s", address,
				     a->network);
}

bool alloc_task_step(struct controller_allocator *c, struct controller_step *step, const char *id)
{
	const struct task *t = store_task(step->store, id);
	size_t marks = c->n_marks;
	struct err e = ERR_INIT;
	struct task *edit;
	bool inherits;
	int rc;

	if (!task_is_new(t)) {
		alloc_ingress_task_step(c, step, t);
		return false;
	}
	edit = controller_task_status(step, t, WRITER_ALLOCATOR, TASK_PENDING, PENDING_MESSAGE,
				      NULL);
	rc = networks_fill(c, step->store, edit, &e);
	if (rc == 0) {
		changes_update(step->out, &t->o, &edit->o, step->now_ns);
		networks_log(step, edit);
		return false;
	}
	inherits = rc == -ENOSPC && awaits_old_address(step->store, edit);
	alloc_unmark(c, marks);
	object_free(&edit->o);
	if (rc == -EBUSY)
		(void)idset_add(&c->waiting, id);
	else if (rc != -EAGAIN)
		task_wait(c, step, t, inherits, e.msg);
	return rc == -EAGAIN;
}

void alloc_tasks_advance(struct controller *controller, struct controller_step *step)
{
	struct controller_allocator *c =
		container_of(controller, struct controller_allocator, controller);

	if (idset_count(&c->dirty_networks) || idset_count(&c->tasks) ||
	    (c->blocked && idset_count(&c->dirty_services)))
		return; /* those come first */
	for (size_t i = 0; i < step->out->n && changes_fit(step->out); i++) {
		struct task *t = (struct task *)step->out->v[i].object;
		struct err e = ERR_INIT;

		if (networks_fill(c, step->store, t, &e) < 0) {
			/* Leave it and the later ones to a step, which can make them wait. */
			LIST_EACH (a, &t->networks)
				table_done(&attachment_table, a);
			free(TAKE_PTR(t->networks.v));
			t->networks.n = 0;
			break;
		}
		controller_status_set(step, t, WRITER_ALLOCATOR, TASK_PENDING, PENDING_MESSAGE,
				      NULL);
		changes_edited(step->out, i);
		networks_log(step, t);
	}
	alloc_unmark(c, 0);
}
