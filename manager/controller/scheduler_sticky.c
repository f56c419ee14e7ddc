/*
 * The scheduler controller's placement of tasks in sticky slots (model/value/sticky.h).
 */
#include <inttypes.h>
#include <string.h>

#include "manager/controller/scheduler_impl.h"
#include "model/problem/reason.h"
#include "model/value/labels.h"

/* Bindings outlast the label while the update that removes it is open, as if it were `prefer`. */
bool service_is_sticky(const struct service *svc)
{
	return svc->sticky || sticky_mode_of(&svc->spec.labels) != STICKY_OFF;
}

const char *slot_node(const struct controller_step *step, const struct task *t)
{
	const struct service *svc = store_service(step->store, t->service);

	return svc ? sticky_node(svc->sticky, t->slot) : NULL;
}

/* Returns whether an earlier task of the slot still holds ports or resources on the node. */
static bool slot_is_stopping_on(const struct store *s, const struct task *t, const char *node)
{
	const struct task *other;
	struct store_walk w;

	for (store_walk_node_tasks(&w, s, node); (other = store_walk_next(&w));)
		if (other->slot == t->slot && strcmp(other->service, t->service) == 0 &&
		    !task_is_wanted(other) && !task_is_over(other))
			return true;
	return false;
}

static const char *node_obstacle(const struct node *n, const char *why)
{
	if (!n)
		return "it was removed";
	if (n->status.state == NODE_DOWN)
		return "it is down";
	return n->spec.availability == AVAILABILITY_DRAIN ? "it is drained" : why;
}

bool task_place_sticky(struct controller_scheduler *c, struct controller_step *step,
		       const struct sched_group *g, const struct service *svc, const struct task *t)
{
	const char *id = sticky_node(svc->sticky, t->slot);
	const struct node *n = id ? store_node(step->store, id) : NULL;
	auto_buf why = BUF_INIT(SCHED_WHY_MAX);
	auto_free char *text = NULL;

	if (!id)
		return false;
	if (n && scheduler_place_on(c->s, g, id, &why)) {
		task_assign(c, step, t, id, scheduler_given(c->s, 0));
		decision_log(step, &t->o, "is assigned to node %s, to which its slot is bound", id);
		return true;
	}
	if (sticky_mode_of(&svc->spec.labels) != STICKY_ALWAYS &&
	    (!node_keeps_tasks(n) || !slot_is_stopping_on(step->store, t, id)))
		return false;
	text = xasprintf("waiting for node %s, which has the volumes of this slot: %s. To use "
			 "another node, run `shoal service bind %s.%" PRIu64
			 " NODE`, or give the label " STICKY_RESET_LABEL " a new value",
			 n && n->description.hostname ? n->description.hostname : id,
			 node_obstacle(n, buf_text(&why)), svc->spec.name, t->slot);
	task_explain(step, t, REASON_STICKY_NODE, text);
	return true;
}
