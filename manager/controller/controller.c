/*
 * The controller framework: construction, event dispatch and state derivation.
 */
#include "manager/controller/controller.h"

#include <assert.h>
#include <string.h>

#include "manager/store/store_owned.h"

struct controller *(*const controller_makers[CONTROLLER_COUNT])(void) = {
	[CONTROLLER_STICKY] = controller_sticky_new,
	[CONTROLLER_VOLUMES] = controller_volumes_new,
	[CONTROLLER_REPLICATED] = controller_replicated_new,
	[CONTROLLER_GLOBAL] = controller_global_new,
	[CONTROLLER_JOB] = controller_job_new,
	[CONTROLLER_CRON] = controller_cron_new,
	[CONTROLLER_UPDATE] = controller_update_new,
	[CONTROLLER_REBALANCE] = controller_rebalance_new,
	[CONTROLLER_RESTART] = controller_restart_new,
	[CONTROLLER_ENFORCER] = controller_enforcer_new,
	[CONTROLLER_REAPER] = controller_reaper_new,
	[CONTROLLER_REMOVED] = controller_removed_new,
	[CONTROLLER_SUPERSEDED] = controller_superseded_new,
	[CONTROLLER_KEYS] = controller_keys_new,
	[CONTROLLER_ROOT_ROTATION] = controller_root_rotation_new,
	[CONTROLLER_DEPENDS] = controller_depends_new,
	[CONTROLLER_ALLOCATOR] = controller_allocator_new,
	[CONTROLLER_SCHEDULER] = controller_scheduler_new,
	[CONTROLLER_AUTOSCALE] = controller_autoscale_new,
};

struct controller *controller_new(const struct controller_class *class)
{
	struct controller *c = xcalloc(1, class->size);

	c->class = class;
	if (class->init)
		class->init(c);
	return c;
}

void controller_free(struct controller *c)
{
	c->class->done(c);
	free(c);
}

static bool only_creates_tasks(const struct changes *c)
{
	for (size_t i = 0; i < c->n; i++)
		if (c->v[i].op != CHANGE_CREATE || c->v[i].kind != KIND_TASK)
			return false;
	return c->n > 0;
}

int64_t controller_run(struct controller *c, struct controller *const *controllers, size_t n,
		       struct controller_step *step)
{
	int64_t request;

	assert(step->out->n == 0);
	request = c->class->step(c, step);
	/* Other changes in the batch could affect the decisions, and have had no events yet. */
	if (!only_creates_tasks(step->out))
		return request;
	for (size_t i = 0; i < n; i++)
		if (controllers[i]->class->advance)
			controllers[i]->class->advance(controllers[i], step);
	return request;
}

void controller_event(struct controller *c, const struct store *s, const struct object *old,
		      const struct object *cur)
{
	const struct controller_class *class = c->class;

	assert(old || cur);
	switch ((cur ? cur : old)->kind) {
#define NOTIFY(kind, type)                                                                     \
	case kind:                                                                             \
		if (class->type)                                                               \
			class->type(c, s, (const struct type *)old, (const struct type *)cur); \
		break
		NOTIFY(KIND_CLUSTER, cluster);
		NOTIFY(KIND_NODE, node);
		NOTIFY(KIND_SERVICE, service);
		NOTIFY(KIND_TEMPLATE, template);
		NOTIFY(KIND_TASK, task);
		NOTIFY(KIND_NETWORK, network);
		NOTIFY(KIND_SECRET, secret);
		NOTIFY(KIND_CONFIG, secret);
		NOTIFY(KIND_REGISTRATION, registration);
		NOTIFY(KIND_REMOVED_NODE, removed_node);
		NOTIFY(KIND_BINDINGS, bindings);
		NOTIFY(KIND_NODE_VOLUMES, node_volumes);
		NOTIFY(KIND_SERVICE_VERSION, service_version);
		NOTIFY(KIND_QUOTA, quota);
		NOTIFY(KIND_SLOT_DATA, slot_data);
		NOTIFY(KIND_REPOSITORY, swarm_repository);
#undef NOTIFY
	default:
		break;
	}
}

static void controller_forget(struct controller *c)
{
	const struct controller_class *class = c->class;

	class->done(c);
	memset((char *)c + sizeof *c, 0, class->size - sizeof *c);
	if (class->init)
		class->init(c);
}

/* Returns the index of the kind in the class's `derives`, or else their number. */
static size_t derives_find(const struct controller_class *class, enum object_kind kind)
{
	size_t i = 0;

	while (i < CONTROLLER_DERIVES_MAX && class->derives[i] != KIND_NONE &&
	       class->derives[i] != kind)
		i++;
	return i;
}

/*
 * Replays one object to one controller, or advances to the next kind. Returns false once the
 * controller has seen all its kinds that come before or after the tasks, depending on the phase.
 */
static bool derive_object(struct controller *c, const struct store *s, struct controller_derive *at)
{
	size_t tasks = derives_find(c->class, KIND_TASK);
	bool after = at->phase == DERIVE_AFTER_TASKS;
	size_t kind = at->kind + (after ? tasks + 1 : 0);
	const struct object *o;

	if (!after && !at->walking && kind == 0)
		controller_forget(c);
	if (kind >= (after ? derives_find(c->class, KIND_NONE) : tasks)) {
		if (after && c->class->derived)
			c->class->derived(c, s);
		return false;
	}
	if (!at->walking)
		store_walk_kind(&at->walk, s, c->class->derives[kind]);
	o = store_walk_next(&at->walk);
	at->walking = o != NULL;
	at->kind += !o;
	if (o)
		controller_event(c, s, NULL, o);
	return true;
}

/*
 * Replays one task to all controllers that derive from tasks, so that it is loaded from memory only
 * once. Returns false if none is left.
 */
static bool derive_task(struct controller *const *controllers, size_t n, const struct store *s,
			struct controller_derive *at)
{
	const struct task *t;

	if (!at->walking) {
		assert(n <= 64);
		for (size_t i = 0; i < n; i++)
			if (derives_find(controllers[i]->class, KIND_TASK) <
			    derives_find(controllers[i]->class, KIND_NONE))
				at->want_tasks |= (uint64_t)1 << i;
		store_walk_tasks_by_service(&at->walk, s);
	}
	t = store_walk_next(&at->walk);
	for (size_t i = 0; t && i < n; i++)
		if (at->want_tasks >> i & 1)
			controllers[i]->class->task(controllers[i], s, NULL, t);
	return at->walking = t != NULL;
}

bool controller_derive(struct controller *const *controllers, size_t n, const struct store *s,
		       struct controller_derive *at)
{
	for (size_t i = 0; i < CONTROLLER_DERIVE_OBJECTS && at->phase != DERIVE_DONE; i++) {
		if (at->phase == DERIVE_TASKS) {
			at->phase += !derive_task(controllers, n, s, at);
		} else if (!derive_object(controllers[at->controller], s, at)) {
			at->kind = 0;
			at->controller = (at->controller + 1) % n;
			at->phase += at->controller == 0;
		}
	}
	return at->phase != DERIVE_DONE;
}

void controller_reset(struct controller *c, const struct store *s)
{
	struct controller_derive at = {0};

	while (controller_derive(&c, 1, s, &at))
		;
}
