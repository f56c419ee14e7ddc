/*
 * The scheduler controller's care for volumes that more than one service uses.
 *
 * A slot that has yet to use a binding of its own goes where its partners are
 * (manager/rules/slot_group.h), or where a removed service of its stack has left its volumes. A
 * task waits while the service that it replaces under another name still writes to its data.
 */
#include <inttypes.h>

#include "base/str.h"
#include "manager/controller/scheduler_impl.h"
#include "manager/controller/slot_fit.h"
#include "manager/rules/service_sticky.h"
#include "manager/rules/slot_volumes.h"
#include "manager/rules/stack_state.h"
#include "model/problem/reason.h"
#include "model/service/mount.h"
#include "model/service/placeholder.h"
#include "model/value/image_ref.h"
#include "model/value/labels.h"

/* ---- The node of a slot's volumes ---- */

static bool task_is_placed_in(const struct task *t, const struct slot_ref *r)
{
	return t && t->node && t->slot == r->slot && str_same(t->service, r->svc->o.id) &&
	       task_is_live(t);
}

/* Returns the node that the slot uses, even if it is not bound to it yet, or NULL. */
static const char *slot_node_now(const struct controller_step *step, const struct slot_ref *r)
{
	const struct sticky_slot *bound = sticky_slot_find(r->svc->sticky, r->slot);
	const struct task *t;
	struct store_walk w;

	if (bound && bound->node && !bound->removed)
		return bound->node;
	for (store_walk_service_tasks(&w, step->store, r->svc->o.id); (t = store_walk_next(&w));)
		if (task_is_placed_in(t, r))
			return t->node;
	for (size_t i = 0; i < step->out->n; i++) {
		t = (const struct task *)step->out->v[i].object;
		if (step->out->v[i].kind == KIND_TASK && task_is_placed_in(t, r))
			return t->node;
	}
	return NULL;
}

/* The evidence for a slot's node. */
struct claim {
	const struct store *store;
	struct slot_ref slot;
	const char *node, *other; /* `other` is a second node, if the evidence conflicts */
};

static void claim_add(struct claim *c, const char *node)
{
	if (!node || str_same(node, c->node) ||
	    !slot_may_use_node(c->store, c->slot.svc, c->slot.slot, node))
		return;
	*(c->node ? &c->other : &c->node) = node;
}

/* Returns the latest binding from a removed service that concerns the slot or a partner. */
static const struct sticky_slot *binding_latest(const struct store *s, const struct slot_set *set)
{
	const struct sticky_slot *ret = NULL;

	LIST_EACH (r, set) {
		const struct sticky_slot *found[] = {sticky_slot_find(r->svc->sticky, r->slot),
						     service_binding_by_volume(s, r->svc, r->slot)};

		for (size_t i = 0; i < ARRAY_LEN(found); i++)
			if (found[i] && found[i]->node &&
			    found[i]->removed > (ret ? ret->removed : 0) &&
			    slot_may_use_node(s, set->v[0].svc, set->v[0].slot, found[i]->node))
				ret = found[i];
	}
	return ret;
}

/* Adds a node with a volume of the slot that no partner mounts, unless the claimed one has it. */
static void own_volumes_claim(struct claim *c, const struct slot_set *partners)
{
	struct bytes own = service_slot_data(c->store, c->slot.svc, c->slot.slot, c->node);
	const struct bytes *has = node_volumes_reported(c->store, c->node);
	const struct node *holder;

	for (size_t i = 1; i < partners->n; i++) {
		struct bytes theirs = service_slot_volumes(c->store, partners->v[i].svc,
							   partners->v[i].slot, c->node);

		sticky_digest_remove(&own, &theirs);
		free(theirs.p);
	}
	if (has)
		sticky_digest_remove(&own, has);
	holder = has ? service_volume_holder(c->store, c->slot.svc, c->slot.slot, &own) : NULL;
	claim_add(c, holder ? holder->o.id : NULL);
	free(own.p);
}

const char *slot_node_claim(const struct controller_step *step, const struct slot_set *partners,
			    struct buf *why)
{
	struct claim c = {.store = step->store, .slot = partners->v[0]};
	const char *inherited = sticky_node(c.slot.svc->sticky, c.slot.slot);
	const struct sticky_slot *latest;

	for (size_t i = 1; i < partners->n; i++)
		claim_add(&c, slot_node_now(step, &partners->v[i]));
	if (!c.node && (latest = binding_latest(step->store, partners)))
		claim_add(&c, latest->node);
	if (!c.node)
		return NULL;
	if (inherited && !str_same(inherited, c.node))
		c.other = inherited;
	if (!c.other && partners->n > 1)
		own_volumes_claim(&c, partners);
	if (!c.other)
		return c.node;
	(void)buf_addf(
		why,
		"the stack's services have had its volumes both on node %.64s and on node %.64s",
		node_id_name(step->store, c.node), node_id_name(step->store, c.other));
	return NULL;
}

/* ---- The first node of partners ---- */

struct first_node {
	const struct controller_step *step;
	const struct slot_set *partners;
	const char *holder; /* a node that has a partner's volumes, or NULL */
};

static bool node_suits_only_slot(void *arg, const char *node)
{
	const struct first_node *x = arg;
	const struct controller_step *step = x->step;

	return (x->holder && !str_same(node, x->holder)) ||
	       (step->is_absent && step->is_absent(step->is_absent_arg, node)) ||
	       slots_fit(step->store, x->partners, store_node(step->store, node), NULL) < 0;
}

void task_place_first(struct controller_scheduler *c, struct controller_step *step,
		      const struct sched_group *g, const struct slot_set *partners,
		      const struct task *t)
{
	struct first_node x = {.step = step, .partners = partners};
	auto_buf why = BUF_INIT(SCHED_WHY_MAX);
	const char *node = NULL;

	for (size_t i = 1; !x.holder && i < partners->n; i++) {
		struct slot_copies copies =
			service_slot_copies(step->store, partners->v[i].svc, partners->v[i].slot);

		x.holder = copies.nodes.n == 1 ? copies.nodes.v[0]->o.id : NULL;
		free(copies.nodes.v);
	}
	scheduler_absence_set(c->s, node_suits_only_slot, &x);
	if (scheduler_place(c->s, g, "", 1, step->now_ns, &node, &why)) {
		task_assign(c, step, t, node, scheduler_given(c->s, 0));
		decision_log(step, &t->o,
			     "is assigned to node %s, as the first user of its volumes", node);
	} else {
		task_explain(step, t, scheduler_refusal(c->s), buf_text(&why));
	}
	scheduler_absence_set(c->s, step->is_absent, step->is_absent_arg);
}

/* ---- Renamed services ---- */

/* Returns the expanded source of a mount, or a copy of its template. The caller frees it. */
static char *source_expand(const struct service *svc, uint64_t slot, const struct mount *m)
{
	const struct placeholders values = {
		.service_name = svc->spec.name, .service_labels = &svc->spec.labels, .slot = slot};
	char *ret = NULL;

	if (!m->source || placeholders_expand(m->source, &values, &ret, NULL) < 0)
		return xstrdup(m->source);
	return ret;
}

/* Returns a volume or directory that both slots write to, or NULL. The caller frees it. */
static char *common_source(struct slot_ref a, struct slot_ref b)
{
	LIST_EACH (m, &a.svc->spec.task.container->mounts) {
		auto_free char *source = source_expand(a.svc, a.slot, m);
		struct mount own = *m; /* shallow copy */

		own.source = source;
		LIST_EACH (o, &b.svc->spec.task.container->mounts) {
			auto_free char *other_source = source_expand(b.svc, b.slot, o);
			struct mount theirs = *o;

			theirs.source = other_source;
			if (mounts_share_data(&own, &theirs))
				return TAKE_PTR(source);
		}
	}
	return NULL;
}

/* Returns whether the services run the same program in the same way, in any version. */
static bool services_are_alike(const struct service *a, const struct service *b)
{
	const struct container_spec *x = a->spec.task.container, *y = b->spec.task.container;
	auto_ref first = {0};
	auto_ref second = {0};

	return image_ref_parse(str_or_empty(x->image), &first, NULL) == 0 &&
	       image_ref_parse(str_or_empty(y->image), &second, NULL) == 0 &&
	       str_same(first.path, second.path) &&
	       table_equal(&container_spec_table,
			   &(struct container_spec){
				   .command = x->command, .args = x->args, .env = x->env},
			   &(struct container_spec){
				   .command = y->command, .args = y->args, .env = y->env});
}

static bool version_lists(const struct stack_version *v, const struct service *svc)
{
	for (size_t i = 0; v && i < v->content.services.n; i++)
		if (str_same(v->content.services.v[i].name, svc->spec.name))
			return true;
	return false;
}

/*
 * Returns whether one service may be the other under a new name. A stack's file that has both says
 * that they belong together. Docker's client stores no file, so then only their likeness shows it.
 * A slot that has used its node has been accepted before, and needs both signs.
 */
static bool service_is_renamed(const struct stack_version *v, const struct service *svc,
			       const struct service *other, bool bound)
{
	int listed = version_lists(v, svc) + version_lists(v, other);

	if (listed == 2 || label_is(&svc->spec.labels, STICKY_OVERLAP_LABEL, "true"))
		return false;
	return bound ? listed && services_are_alike(svc, other)
		     : listed || services_are_alike(svc, other);
}

/* Returns a source of the slot that a task of `other` writes to on `node`, which may be NULL. */
static char *source_in_use(const struct store *s, struct slot_ref r, const struct service *other,
			   const char *node, bool bound)
{
	const struct task *t;
	struct store_walk w;

	for (store_walk_service_tasks(&w, s, other->o.id); (t = store_walk_next(&w));) {
		const char *at = t->node || bound ? t->node : sticky_node(other->sticky, t->slot);
		char *source;

		if (!at || task_is_over(t) ||
		    !(node ? str_same(at, node) : slot_may_use_node(s, r.svc, r.slot, at)) ||
		    (other->pending_delete && !controller_task_node_up(s, t)))
			continue;
		source = common_source(r, (struct slot_ref){other, t->slot});
		if (source)
			return source;
	}
	return NULL;
}

/* The node waits for a stopping task too, but may get this one before the order to stop that. */
static char *removed_writer_describe(const struct store *s, struct slot_ref r, const char *node)
{
	const struct service *other;
	struct store_search w;

	store_search_start(&w, s, store_range_all(KIND_SERVICE, INDEX_REMOVED));
	while (node && (other = store_search_next(&w))) {
		auto_free char *source = mounts_storing_data(&other->spec.task)
						 ? source_in_use(s, r, other, node, true)
						 : NULL;

		if (source)
			return xasprintf(
				"waiting for a task of a removed service to exit: it still "
				"writes to %.200s",
				source);
	}
	return NULL;
}

char *slot_writer_describe(const struct store *s, struct slot_ref r, const char *node)
{
	const struct sticky_slot *slot = sticky_slot_find(r.svc->sticky, r.slot);
	const char *stack = stack_of_member(&r.svc->o);
	const struct stack_version *v = stack ? stack_version_find(s, stack, 0) : NULL;
	bool bound = slot && slot->node && !slot->removed;
	const struct service *other;
	struct store_search w;

	if (!mounts_storing_data(&r.svc->spec.task))
		return NULL;
	if (stack)
		stack_members_start(&w, s, KIND_SERVICE, stack);
	while (stack && (other = stack_members_next(&w, stack))) {
		auto_free char *source = NULL;

		if (other == r.svc || !other->spec.mode.replicated ||
		    !mounts_storing_data(&other->spec.task) ||
		    !service_is_renamed(v, r.svc, other, bound))
			continue;
		source = source_in_use(s, r, other, node, bound);
		if (source)
			return xasprintf("waiting for service %s, which writes to %.200s and may "
					 "be this one "
					 "under another name. If it is, remove it with `shoal "
					 "service rm %s`, "
					 "or deploy with --prune. To run both on that data, list "
					 "both in the "
					 "stack's file, or set the label " STICKY_OVERLAP_LABEL
					 "=true",
					 other->spec.name, source, other->spec.name);
	}
	return removed_writer_describe(s, r, node);
}

/* ---- Services that are not sticky ---- */

/* Returns whether the operation has stopped, or is stopping, the other users on its target. */
static bool operation_replaces_volumes(const struct store *s, const struct slot_operation *op)
{
	return op && op->kind != OPERATION_MOVE && op->phase != OPERATION_COPYING &&
	       node_id_is_ready(s, op->to);
}

bool recovery_is_installing(const struct store *s, const struct task_spec *spec)
{
	const struct slot_data *d;
	struct store_walk w;

	if (!store_count(s, KIND_SLOT_DATA) || !mounts_local_volume(spec))
		return false;
	for (store_walk_kind(&w, s, KIND_SLOT_DATA); (d = store_walk_next(&w));)
		if (operation_replaces_volumes(s, slot_operation_of(d)))
			return true;
	return false;
}

bool task_awaits_recovery(struct controller_step *step, const struct service *svc,
			  const struct task_spec *spec, const struct task *t)
{
	const struct slot_data *d;
	struct store_walk w;

	for (store_walk_kind(&w, step->store, KIND_SLOT_DATA); (d = store_walk_next(&w));) {
		const struct slot_operation *op = slot_operation_of(d);
		auto_free char *text = NULL;

		if (!operation_replaces_volumes(step->store, op) || !service_yields_to(svc, d) ||
		    (t->node && !str_same(t->node, op->to)) ||
		    !slot_volumes_are_mounted(d, svc, spec, t->slot))
			continue;
		text = xasprintf("waiting for the %s of %s.%" PRIu64 ", whose volume it mounts",
				 operation_kind_names[op->kind], d->service_name, d->slot);
		task_explain(step, t, REASON_DATA_TRANSFER, text);
		return true;
	}
	return false;
}
