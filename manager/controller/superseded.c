/*
 * The controller that deletes superseded secrets and configs.
 *
 * Rotation keeps the old content under another name (model/swarm/secret.h). It is needed while a
 * service's current or previous specification refers to it, or while a task that uses it may still
 * run. After that it is deleted, so that old credentials do not stay in the store.
 */
#include "base/clock.h"
#include "manager/controller/controller_impl.h"

/* A pass reads every service, so changes are collected for this long first. */
#define SUPERSEDED_DELAY_NS (1000 * NS_PER_MS)

struct controller_superseded {
	struct controller controller;
	struct idset all; /* the IDs of superseded secrets and configs */
	bool dirty;
	bool tasks_matter; /* in the last pass, an old task alone kept one of them */
	int64_t due_ns;    /* time of the next pass, or 0 */
};

/* Returns whether the spec refers to a member of `set`. With `remove`, those leave the set. */
static bool spec_refers(const struct task_spec *spec, struct idset *set, bool remove)
{
	bool ret = false;

	if (!spec->container)
		return false;
	LIST_EACH (r, &spec->container->secrets)
		ret |= remove ? idset_remove(set, r->id) : idset_has(set, r->id);
	LIST_EACH (r, &spec->container->configs)
		ret |= remove ? idset_remove(set, r->id) : idset_has(set, r->id);
	return ret;
}

static bool service_refers(const struct service *svc, struct idset *set, bool remove)
{
	bool ret = spec_refers(&svc->spec.task, set, remove);

	return (svc->previous_spec && spec_refers(&svc->previous_spec->task, set, remove)) || ret;
}

static bool template_may_run(const struct store *s, const struct template *tpl)
{
	const struct task *t;
	struct store_walk w;

	store_walk_service_tasks(&w, s, tpl->service);
	while ((t = store_walk_next(&w)) && t->template_version <= tpl->template_version)
		if (t->template_version == tpl->template_version &&
		    (task_is_wanted(t) || !task_state_final(t->status.state)))
			return true;
	return false;
}

/* Removes the IDs that are still needed from `unused`. */
static void needed_remove(struct controller_superseded *c, const struct store *s,
			  struct idset *unused)
{
	const struct template *tpl;
	const struct service *svc;
	struct store_walk w;

	store_walk_kind(&w, s, KIND_SERVICE);
	while (idset_count(unused) && (svc = store_walk_next(&w)))
		(void)service_refers(svc, unused, true);
	c->tasks_matter = false;
	store_walk_kind(&w, s, KIND_TEMPLATE);
	while (idset_count(unused) && (tpl = store_walk_next(&w)))
		if (spec_refers(&tpl->spec, unused, false) && template_may_run(s, tpl))
			c->tasks_matter = spec_refers(&tpl->spec, unused, true);
}

static int64_t superseded_step(struct controller *controller, struct controller_step *step)
{
	struct controller_superseded *c =
		container_of(controller, struct controller_superseded, controller);
	struct idset unused = {0};
	size_t start = step->out->n;

	if (!c->dirty)
		return CONTROLLER_IDLE;
	if (!c->due_ns)
		c->due_ns = step->now_ns + SUPERSEDED_DELAY_NS;
	if (step->now_ns < c->due_ns)
		return c->due_ns;
	IDSET_EACH (entry, &c->all)
		(void)idset_add(&unused, entry->id);
	needed_remove(c, step->store, &unused);
	IDSET_EACH (entry, &unused) {
		const struct object *o = store_get(step->store, KIND_SECRET, entry->id);

		o = o ? o : store_get(step->store, KIND_CONFIG, entry->id);
		if (o && controller_fits(step, start))
			changes_delete(step->out, o);
	}
	c->dirty = idset_count(&unused) > 0; /* until the deletions have been applied */
	c->due_ns = c->dirty ? step->now_ns + SUPERSEDED_DELAY_NS : 0;
	idset_done(&unused);
	return c->dirty ? c->due_ns : CONTROLLER_IDLE;
}

static void superseded_secret_event(struct controller *controller, const struct store *s,
				    const struct secret *old, const struct secret *cur)
{
	struct controller_superseded *c =
		container_of(controller, struct controller_superseded, controller);

	if (!cur)
		(void)idset_remove(&c->all, old->o.id);
	else if (secret_is_superseded(&cur->o))
		c->dirty |= idset_add(&c->all, cur->o.id);
}

static void superseded_service_event(struct controller *controller, const struct store *s,
				     const struct service *old, const struct service *cur)
{
	struct controller_superseded *c =
		container_of(controller, struct controller_superseded, controller);

	c->dirty |= old && idset_count(&c->all) && service_refers(old, &c->all, false);
}

static void superseded_task_event(struct controller *controller, const struct store *s,
				  const struct task *old, const struct task *cur)
{
	struct controller_superseded *c =
		container_of(controller, struct controller_superseded, controller);

	c->dirty |= c->tasks_matter && (!cur || task_state_final(cur->status.state));
}

static void superseded_done(struct controller *controller)
{
	idset_done(&container_of(controller, struct controller_superseded, controller)->all);
}

static const struct controller_class superseded_class = {
	.name = "superseded",
	.size = sizeof(struct controller_superseded),
	.done = superseded_done,
	.derives = {KIND_SECRET, KIND_CONFIG},
	.secret = superseded_secret_event,
	.service = superseded_service_event,
	.task = superseded_task_event,
	.step = superseded_step,
};

struct controller *controller_superseded_new(void)
{
	return controller_new(&superseded_class);
}
