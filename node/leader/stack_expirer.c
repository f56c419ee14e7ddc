/*
 * The leader's timer for stacks that expire. See stack_expirer.h.
 */
#include "node/leader/stack_expirer.h"

#include "base/clock.h"
#include "base/limits/swarm/expiry.h"
#include "base/log.h"
#include "base/mem.h"
#include "manager/member/member.h"
#include "manager/rules/stack_expiry.h"
#include "manager/rules/stack_results.h"
#include "manager/store/idset.h"
#include "model/wire/stack_request.h"

struct stack_expirer {
	struct manager *manager;
	struct store_watch watch;
	struct world_timer timer;
	struct idset stacks;       /* `number` is the monotonic time of a retry in ms, or 0 */
	struct manager_call *call; /* one request is in flight at a time */
	char *stack;               /* which that request is about */
};

static void expirer_removed(void *arg, int status, const struct control_answer *answer,
			    const struct err *e)
{
	struct stack_expirer *x = arg;
	struct idset_entry *entry = idset_find(&x->stacks, x->stack);

	x->call = NULL;
	if (status == 0 && !answer->stack->errors.n)
		log_info("stack %s has expired, and is removed", x->stack);
	else if (status != -ESTALE)
		log_warn("cannot remove stack %s, which has expired: %s; retrying", x->stack,
			 status < 0 ? err_text(e) : answer->stack->errors.v[0].message);
	for (size_t i = 0; status == 0 && i < answer->stack->warnings.n; i++)
		log_warn("%s", answer->stack->warnings.v[i].message);
	if (entry && (status < 0 || answer->stack->errors.n))
		entry->number = world_mono_ms(manager_world(x->manager)) + LIMIT_EXPIRY_RETRY_MS;
	world_timer_start(manager_world(x->manager), &x->timer, 0);
}

static void expirer_remove(struct stack_expirer *x, const struct stack_record *record)
{
	struct stack_request stack = {.name = record->o.id, .expired = record->o.version.index};
	const struct control_request r = {.op = CONTROL_STACK_REMOVE, .stack = &stack};

	str_set(&x->stack, record->o.id);
	x->call = manager_control(x->manager, &r, expirer_removed, x);
}

static void expirer_poll(struct world_timer *timer)
{
	struct stack_expirer *x = container_of(timer, struct stack_expirer, timer);
	const struct store *store = manager_store(x->manager);
	int64_t mono_ms = (int64_t)world_mono_ms(manager_world(x->manager)), next_ms = INT64_MAX;
	struct clock_mark clock;
	int64_t now_ns;

	if (x->call)
		return;
	now_ns = manager_now_ns(x->manager);
	clock = manager_clock_mark(x->manager, now_ns);
	IDSET_EACH (entry, &x->stacks) {
		const struct stack_record *record = store_stack(store, entry->id);
		const struct stack_expiry *expiry = stack_expiry_active(store, record);
		int64_t left_ms;

		if (!expiry) {
			idset_drop(&x->stacks, entry);
			continue;
		}
		left_ms = (stack_removal_time(expiry, clock) - now_ns) / NS_PER_MS + 1;
		left_ms = MAX_OF(left_ms, (int64_t)entry->number - mono_ms);
		if (left_ms <= 0) {
			expirer_remove(x, record);
			return;
		}
		next_ms = MIN_OF(next_ms, left_ms);
	}
	if (x->stacks.head)
		world_timer_start(manager_world(x->manager), timer, (uint64_t)next_ms);
}

/* Returns the expiry of a stack's record, or NULL for any other object. */
static const struct stack_expiry *expiry_of(const struct object *o)
{
	return o && o->kind == KIND_STACK ? ((const struct stack_record *)o)->expiry : NULL;
}

static void expirer_on_changed(void *arg, const struct object *old, const struct object *cur)
{
	const struct stack_expiry *was = expiry_of(old), *is = expiry_of(cur);
	struct stack_expirer *x = arg;

	if (was && is ? table_equal(&stack_expiry_table, was, is) : was == is)
		return;
	if (is && stack_expiry_is_suspended(manager_store(x->manager), is))
		log_warn("stack %s does not expire, because the swarm was recovered or restored; "
			 "deploy it again with --expires",
			 cur->id);
	idset_put(&x->stacks, (cur ? cur : old)->id)->number = 0;
	world_timer_start(manager_world(x->manager), &x->timer, 0);
}

struct stack_expirer *stack_expirer_start(struct manager *m)
{
	struct stack_expirer *x = xcalloc(1, sizeof *x);
	const struct object *o;
	struct store_walk w;

	x->manager = m;
	x->timer.fire = expirer_poll;
	x->watch = (struct store_watch){.changed = expirer_on_changed, .arg = x};
	store_watch_add(manager_store(m), &x->watch);
	for (store_walk_kind(&w, manager_store(m), KIND_STACK); (o = store_walk_next(&w));)
		expirer_on_changed(x, NULL, o);
	return x;
}

void stack_expirer_stop(struct stack_expirer *x)
{
	manager_cancel(x->call);
	store_watch_remove(manager_store(x->manager), &x->watch);
	world_timer_stop(manager_world(x->manager), &x->timer);
	idset_done(&x->stacks);
	free(x->stack);
	free(x);
}
