/*
 * Timing of the engine's actions. See engine_usage.h.
 */
#include "agent/engine/engine_usage.h"
#include "base/clock.h"
#include "base/mem.h"

struct timed_action {
	struct engine *engine;
	enum engine_action action;
	int64_t begin_ns;
	engine_done done;
	void *arg;
};

void engine_action_add(struct engine *engine, enum engine_action action, int64_t begin_ns)
{
	histogram_add(&engine_counters(engine)->actions[action], clock_mono_ns() - begin_ns);
}

static void timed_action_done(void *arg, int status, const struct err *e)
{
	struct timed_action t = *(struct timed_action *)arg;

	free(arg);
	if (status == 0)
		engine_action_add(t.engine, t.action, t.begin_ns);
	t.done(t.arg, status, e);
}

void engine_action_time(struct engine *engine, enum engine_action action, engine_done *done,
			void **arg)
{
	const struct timed_action t = {engine, action, clock_mono_ns(), *done, *arg};

	if (!*done)
		return;
	*done = timed_action_done;
	*arg = xmemdup(&t, sizeof t);
}
