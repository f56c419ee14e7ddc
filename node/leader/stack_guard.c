/*
 * The leader's poll of guarded stacks. See stack_guard.h.
 */
#include "node/leader/stack_guard.h"

#include "base/log.h"
#include "base/mem.h"
#include "manager/member/member.h"
#include "manager/rules/stack_results.h"
#include "manager/store/idset.h"
#include "model/wire/stack_request.h"

#define POLL_MS 500

struct stack_guard {
	struct manager *manager;
	struct store_watch watch;
	struct world_timer timer;
	struct idset stacks;       /* `number` is 1 if the last poll has found a failure */
	struct manager_call *call; /* one request is in flight at a time */
	char *stack;               /* which that request is about */
	uint64_t index;            /* the Version.Index of its record */
};

static void guard_wait(struct stack_guard *g, uint64_t ms)
{
	world_timer_start(manager_world(g->manager), &g->timer, ms);
}

static void guard_disarmed(void *arg, int status, const struct control_answer *answer,
			   const struct err *e)
{
	struct stack_guard *g = arg;

	g->call = NULL;
	guard_wait(g, status < 0 ? POLL_MS : 0);
}

static void guard_disarm(struct stack_guard *g, const char *refusal)
{
	const struct control_request r = {.op = CONTROL_STACK_DISARM,
					  .id = g->stack,
					  .version = g->index,
					  .target = (char *)(uintptr_t)refusal};

	g->call = manager_control(g->manager, &r, guard_disarmed, g);
}

/* Only a refusal is final. After any other error, the next poll tries again. */
static void guard_rolled_back(void *arg, int status, const struct control_answer *answer,
			      const struct err *e)
{
	struct stack_guard *g = arg;
	const char *refusal = NULL;

	g->call = NULL;
	if (status == 0 && answer->stack->errors.n)
		refusal = answer->stack->errors.v[0].message;
	else if (status == -ENOENT || status == -EACCES || status == -EKEYREVOKED ||
		 status == -EMSGSIZE)
		refusal = err_text(e);
	if (refusal) {
		log_warn("cannot roll back stack %s after its failure: %s", g->stack, refusal);
		guard_disarm(g, refusal);
		return;
	}
	if (status == 0)
		log_info("stack %s has failed, and is rolled back to version %llu", g->stack,
			 (unsigned long long)answer->stack->restores);
	guard_wait(g, POLL_MS);
}

static void guard_roll_back(struct stack_guard *g, const struct stack_record *record)
{
	struct stack_request stack = {.name = g->stack, .guarded = g->index};
	const struct control_request r = {
		.op = CONTROL_STACK_ROLLBACK, .stack = &stack, .caller = record->guard};
	struct manager_call *call = manager_control(g->manager, &r, guard_rolled_back, g);

	if (call) /* otherwise the callback has run, and may have sent another request */
		g->call = call;
}

/* Acts on a failure at its second poll, so that a waiting client sees the failed tasks first. */
static void guard_poll(struct world_timer *timer)
{
	struct stack_guard *g = container_of(timer, struct stack_guard, timer);
	const struct store *store = manager_store(g->manager);

	if (g->call)
		return;
	IDSET_EACH (entry, &g->stacks) {
		const struct stack_record *record = store_stack(store, entry->id);
		enum stack_version_result result;

		if (!record || !record->guard) {
			idset_drop(&g->stacks, entry);
			continue;
		}
		result = stack_version_result(store, entry->id,
					      stack_version_find(store, entry->id, 0));
		if (result == STACK_PROGRESSING || result == STACK_HOLDING ||
		    (result >= STACK_FAILED && !entry->number)) {
			entry->number = result >= STACK_FAILED;
			continue;
		}
		str_set(&g->stack, entry->id);
		g->index = record->o.version.index;
		idset_move_last(&g->stacks, entry);
		if (result >= STACK_FAILED)
			guard_roll_back(g, record);
		else
			guard_disarm(g, NULL);
		return;
	}
	if (g->stacks.head)
		guard_wait(g, POLL_MS);
}

static void guard_on_changed(void *arg, const struct object *old, const struct object *cur)
{
	struct stack_guard *g = arg;

	if (!cur || cur->kind != KIND_STACK || !((const struct stack_record *)cur)->guard)
		return;
	if (!g->stacks.head)
		guard_wait(g, POLL_MS);
	idset_put(&g->stacks, cur->id)->number = 0;
}

struct stack_guard *stack_guard_start(struct manager *m)
{
	struct stack_guard *g = xcalloc(1, sizeof *g);
	const struct object *o;
	struct store_walk w;

	g->manager = m;
	g->timer.fire = guard_poll;
	g->watch = (struct store_watch){.changed = guard_on_changed, .arg = g};
	store_watch_add(manager_store(m), &g->watch);
	for (store_walk_kind(&w, manager_store(m), KIND_STACK); (o = store_walk_next(&w));)
		guard_on_changed(g, NULL, o);
	return g;
}

void stack_guard_stop(struct stack_guard *g)
{
	manager_cancel(g->call);
	store_watch_remove(manager_store(g->manager), &g->watch);
	world_timer_stop(manager_world(g->manager), &g->timer);
	idset_done(&g->stacks);
	free(g->stack);
	free(g);
}
