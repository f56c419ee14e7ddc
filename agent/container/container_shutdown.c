/*
 * Stopping all containers at the host's shutdown, in the reverse order of their dependencies.
 *
 * A container is *needed* while one that depends on it still runs: through its service's
 * dependencies, through Compose's `depends_on`, or by using its network namespace. All containers
 * that are not needed stop at the same time.
 */
#include <string.h>

#include "agent/container/container_run.h"
#include "agent/container/container_writers.h"
#include "agent/engine/engine_running.h"
#include "agent/engine/engine_shutdown.h"
#include "base/limits/shutdown.h"
#include "runtime/container/shim/shim_config.h"

#define SERVICE_NAME "com.docker.swarm.service.name"
#define COMPOSE_PROJECT "com.docker.compose.project"
#define COMPOSE_SERVICE "com.docker.compose.service"
#define COMPOSE_DEPENDS "com.docker.compose.depends_on"
#define NETWORK_OF "container:"

/* The service that a container belongs to. A swarm's services have the project "". */
struct membership {
	const char *project, *service;
	const char *depends; /* NAME:CONDITION[:OPTION],... in both Shoal's label and Compose's */
};

static struct membership membership_of(const struct container *c,
				       const struct strmap *service_depends)
{
	const struct strmap *labels = &c->config.labels;
	const char *service = strmap_get(labels, c->task ? SERVICE_NAME : COMPOSE_SERVICE);

	if (!service)
		return (struct membership){"", "", ""};
	if (c->task)
		return (struct membership){"", service,
					   str_or_empty(strmap_get(service_depends, service))};
	return (struct membership){str_or_empty(strmap_get(labels, COMPOSE_PROJECT)), service,
				   str_or_empty(strmap_get(labels, COMPOSE_DEPENDS))};
}

/* Adds what the container needs to a set: "PROJECT/SERVICE", or the ID of a container. */
static void needs_add(struct strmap *needed, struct engine *engine, const struct container *c,
		      const struct membership *m)
{
	const char *mode = str_or_empty(c->host.network_mode);
	struct container *donor;

	for (const char *at = m->depends; *at; at += strspn(at, ",")) {
		auto_free char *key = xasprintf("%s/%.*s", m->project, (int)strcspn(at, ":,"), at);

		strmap_set(needed, key, "");
		at += strcspn(at, ",");
	}
	if (strncmp(mode, NETWORK_OF, strlen(NETWORK_OF)) == 0 &&
	    engine_container_find(engine, mode + strlen(NETWORK_OF), &donor, NULL) == 0)
		strmap_set(needed, donor->id, "");
}

static bool is_needed(const struct strmap *needed, const struct container *c,
		      const struct membership *m)
{
	auto_free char *key = xasprintf("%s/%s", m->project, m->service);

	return strmap_get(needed, c->id) || (*m->service && strmap_get(needed, key));
}

/* Returns whether it has outlasted a stop, which means that it is stuck in the kernel. */
static bool is_stuck(const struct container *c)
{
	return c->interrupted && c->status == CONTAINER_RUNNING && !c->live->ops &&
	       c->phase == PHASE_KILLING;
}

static void shutdown_stop_over(struct op *op)
{
	container_event(op->live, "stop", NULL, NULL);
	op_end(op, 0, NULL);
}

/* Unlike a client's stop, this leaves the restart policy in force for the next boot. */
static void shutdown_stop_run(struct op *op)
{
	struct container *c = op->live->c;
	int64_t grace_s = container_grace_s(c);

	if (c->status == CONTAINER_RUNNING) {
		c->interrupted = true;
		container_save(op->live);
	}
	container_terminate(op, container_stop_signal(c),
			    grace_s < 0 ? LIMIT_SHUTDOWN_GRACE_MS
					: MIN_OF(grace_s, (int64_t)SHIM_GRACE_MAX_S) * 1000,
			    shutdown_stop_over);
}

/* Begins the stop unless an operation is in progress, which is a stop too or ends soon. */
static void shutdown_stop(struct container *c)
{
	struct op *op;

	if (c->live->ops || (c->phase != PHASE_RUNNING && c->phase != PHASE_RESTARTING))
		return;
	op = xcalloc(1, sizeof *op);
	op->run = shutdown_stop_run;
	op_queue(c->live, op, NULL, NULL);
}

size_t engine_shutdown_step(struct engine *engine, const struct strmap *service_depends)
{
	CLEANUP(strmap_done) struct strmap needed = {0};
	size_t all, n = 0, stopping = 0;
	auto_free struct container **v = engine_running_containers(engine, &all);

	volume_gates_of(engine)->host_stopping = true;
	for (size_t i = 0; i < all; i++) {
		struct membership m = membership_of(v[i], service_depends);

		if (is_stuck(v[i]))
			continue;
		needs_add(&needed, engine, v[i], &m);
		v[n++] = v[i];
	}
	for (size_t i = 0; i < n; i++) {
		struct membership m = membership_of(v[i], service_depends);

		if (is_needed(&needed, v[i], &m))
			continue;
		shutdown_stop(v[i]);
		stopping++;
	}
	for (size_t i = 0; !stopping && i < n; i++) /* the dependencies form a cycle */
		shutdown_stop(v[i]);
	return n;
}
