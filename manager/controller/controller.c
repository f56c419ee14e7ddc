/*
 * The controller framework: construction, event dispatch and state derivation.
 */
#include "manager/controller/controller.h"

#include <assert.h>
#include <string.h>

struct controller *(*const controller_makers[CONTROLLER_COUNT])(void) = {
	[CONTROLLER_STICKY] = controller_sticky_new,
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

void controller_event(struct controller *c, const struct store *s, const struct object *old,
		      const struct object *cur)
{
	const struct controller_class *class = c->class;

	assert(old || cur);
	switch ((cur ? cur : old)->kind) {
#define TELL(kind, type)                                                                       \
	case kind:                                                                             \
		if (class->type)                                                               \
			class->type(c, s, (const struct type *)old, (const struct type *)cur); \
		break
		TELL(KIND_CLUSTER, cluster);
		TELL(KIND_NODE, node);
		TELL(KIND_SERVICE, service);
		TELL(KIND_TEMPLATE, template);
		TELL(KIND_TASK, task);
		TELL(KIND_NETWORK, network);
		TELL(KIND_SECRET, secret);
		TELL(KIND_CONFIG, secret);
		TELL(KIND_LEASE, lease);
		TELL(KIND_REMOVED_NODE, removed_node);
#undef TELL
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

/* Replays one object to one controller, or advances to the next kind or controller. */
static void derive_one(struct controller *c, const struct store *s, struct controller_derive *at)
{
	const struct controller_class *class = c->class;
	const struct object *o;

	if (!at->walking && at->kind == 0)
		controller_forget(c);
	if (at->kind == CONTROLLER_DERIVES_MAX || class->derives[at->kind] == KIND_NONE) {
		if (class->derived)
			class->derived(c, s);
		at->controller++;
		at->kind = 0;
		return;
	}
	if (!at->walking)
		store_walk_kind(&at->walk, s, class->derives[at->kind]);
	o = store_walk_next(&at->walk);
	at->walking = o != NULL;
	at->kind += !o;
	if (o)
		controller_event(c, s, NULL, o);
}

bool controller_derive(struct controller *const *controllers, size_t n, const struct store *s,
		       struct controller_derive *at)
{
	for (size_t i = 0; i < CONTROLLER_DERIVE_OBJECTS && at->controller < n; i++)
		derive_one(controllers[at->controller], s, at);
	return at->controller < n;
}

void controller_reset(struct controller *c, const struct store *s)
{
	struct controller_derive at = {0};

	while (controller_derive(&c, 1, s, &at))
		;
}
