/*
 * Swarm's defaults for a service spec.
 *
 * They are filled in only for clients that request them. The stored spec stays as it was submitted.
 */
#include "model/swarm/service.h"

#include "base/mem.h"

static void number_fill(int64_t **number, int64_t value)
{
	if (!*number)
		*number = xmemdup(&value, sizeof value);
}

static void defaults_container_fill(struct container_spec *c)
{
	number_fill(&c->stop_grace, STOP_GRACE_DEFAULT);
	if (!c->dns)
		c->dns = xcalloc(1, sizeof *c->dns);
}

static void defaults_task_fill(struct task_spec *t)
{
	const uint64_t unlimited = 0;

	if (t->container)
		defaults_container_fill(t->container);
	if (!t->resources)
		t->resources = xcalloc(1, sizeof *t->resources);
	if (!t->placement)
		t->placement = xcalloc(1, sizeof *t->placement);
	if (!t->restart)
		t->restart = xcalloc(1, sizeof *t->restart);
	number_fill(&t->restart->delay, RESTART_DELAY_DEFAULT);
	if (!t->restart->max_attempts)
		t->restart->max_attempts = xmemdup(&unlimited, sizeof unlimited);
	if (!t->runtime || !*t->runtime)
		str_set(&t->runtime, "container");
}

void service_spec_defaults(struct service_spec *s)
{
	defaults_task_fill(&s->task);
	if (!s->endpoint)
		s->endpoint = xcalloc(1, sizeof *s->endpoint);
	if (service_is_job(s)) /* jobs cannot have an update or rollback configuration */
		return;
	update_config_fill(&s->update);
	update_config_fill(&s->rollback);
}
