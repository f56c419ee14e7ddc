/*
 * The allocator-forgets bug.
 *
 * The linker's --wrap redirects controller_allocator_new() here, so the product contains none of
 * this. Whenever the real allocator has rebuilt its state from the store, it is told that all tasks
 * with addresses were deleted.
 */
#include "manager/controller/controller.h"
#include "sim/sim_services_impl.h"

#include "base/mem.h"

struct controller *__real_controller_allocator_new(void);
struct controller *__wrap_controller_allocator_new(void);

/* A copy of the real allocator's class, with `derived` replaced. */
static struct controller_class forgetful_class;
static void (*real_derived)(struct controller *c, const struct store *s);

static bool forgets;

void allocator_forgets(bool yes)
{
	forgets = yes;
}

static void forgetful_derived(struct controller *c, const struct store *s)
{
	const struct task *t;
	struct store_walk w;

	real_derived(c, s);
	for (store_walk_kind(&w, s, KIND_TASK); (t = store_walk_next(&w));)
		if (t->networks.n)
			controller_event(c, s, &t->o, NULL);
}

struct controller *__wrap_controller_allocator_new(void)
{
	struct controller *ret = __real_controller_allocator_new();

	if (!forgets)
		return ret;
	forgetful_class = *ret->class;
	real_derived = ret->class->derived;
	forgetful_class.derived = forgetful_derived;
	ret->class = &forgetful_class;
	return ret;
}
