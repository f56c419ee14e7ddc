/*
 * Restart policies.
 *
 * As in Docker, the delay starts at 100 ms, doubles up to one minute, and is reset once the
 * container has run for ten seconds. Unlike Docker, a policy also retries a start that has failed,
 * because an address, a device or a file server may appear late in a boot.
 */
#include <string.h>

#include "agent/container/container_run.h"
#include "agent/container/logs/container_log.h"
#include "base/clock.h"
#include "base/limits/engine.h"
#include "base/log.h"

#define DELAY_MIN_MS 100
#define RAN_WELL_NS (10 * NS_PER_SEC)

bool restart_policy_is(const struct container *c, const char *name)
{
	return c->host.restart.name && strcmp(c->host.restart.name, name) == 0;
}

static bool on_failure(const struct container *c, int exit_code)
{
	int64_t max = c->host.restart.max_retries;

	return restart_policy_is(c, "on-failure") && exit_code != 0 &&
	       (max == 0 || c->restart_count < max);
}

bool restart_wanted(const struct container *c, int exit_code)
{
	if (c->stopped_by_user)
		return false;
	return restart_policy_is(c, "always") || restart_policy_is(c, "unless-stopped") ||
	       on_failure(c, exit_code);
}

bool restart_wanted_at_boot(const struct container *c)
{
	if (!c->started_ns)
		return false;
	if (restart_policy_is(c, "always"))
		return true;
	return !c->stopped_by_user &&
	       (restart_policy_is(c, "unless-stopped") || on_failure(c, c->exit_code));
}

int64_t restart_delay_next(struct container_live *l, int64_t ran_ns)
{
	if (l->restart_delay_ms == 0 || ran_ns >= RAN_WELL_NS)
		l->restart_delay_ms = DELAY_MIN_MS;
	else
		l->restart_delay_ms =
			MIN_OF(l->restart_delay_ms * 2, (int64_t)LIMIT_RESTART_DELAY_MS);
	return l->restart_delay_ms;
}

bool restart_after_failure(struct container_live *l, const struct err *e, bool counted)
{
	struct container *c = l->c;

	if (l->start_error != e->code)
		log_warn("the restart policy cannot start container %s: %s", c->name, err_text(e));
	if (counted && c->restart_count > 0 && l->restart_delay_ms < LIMIT_RESTART_DELAY_MS)
		c->restart_count--;
	return e->code == -EAGAIN || restart_wanted(c, c->exit_code);
}

bool restart_abandon(struct container_live *l)
{
	if (l->c->phase != PHASE_RESTARTING)
		return false;
	live_timer_stop(l);
	l->c->starts_again = false;
	container_phase_apply(l->c, PHASE_ON_STOP);
	container_save(l);
	logs_ended(l);
	waits_wake(l, WAIT_NOT_RUNNING);
	return true;
}
