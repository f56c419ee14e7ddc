/*
 * The leader's timer for stacks that expire. See stack_expirer.h.
 */
#include "manager/stack_expirer.h"

#include "base/clock.h"
#include "base/limits/swarm/expiry.h"
#include "base/log.h"
#include "manager/rules/stack_expiry.h"
#include "manager/rules/stack_results.h"
#include "model/wire/stack_request.h"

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

	if (x->call || !manager_is_leading(x->manager))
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

void stack_expirer_note(struct stack_expirer *x, const struct object *old, const struct object *cur)
{
	const struct stack_expiry *was = old ? ((const struct stack_record *)old)->expiry : NULL;
	const struct stack_expiry *is = cur ? ((const struct stack_record *)cur)->expiry : NULL;

	if (was && is ? table_equal(&stack_expiry_table, was, is) : was == is)
		return;
	if (!manager_is_leading(x->manager))
		return;
	if (is && stack_expiry_is_suspended(manager_store(x->manager), is))
		log_warn("stack %s does not expire, because the swarm was recovered or restored; "
			 "deploy it again with --expires",
			 cur->id);
	idset_put(&x->stacks, (cur ? cur : old)->id)->number = 0;
	x->timer.fire = expirer_poll;
	world_timer_start(manager_world(x->manager), &x->timer, 0);
}

void stack_expirer_done(struct stack_expirer *x)
{
	manager_cancel(x->call);
	world_timer_stop(manager_world(x->manager), &x->timer);
	idset_done(&x->stacks);
	free(x->stack);
}
