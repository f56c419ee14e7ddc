/*
 * The services that run during a history, and the invariants of their tasks.
 *
 * After convergence, a task that is shown as running has exactly one running container, every
 * running container belongs to such a task, and all tasks of one template run the same image.
 */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "manager/store/store.h"
#include "sim/daemon/story.h"

#define SERVICES 2
#define REPLICAS_MAX 4

static struct ask *service_write(struct story *s, struct host *h, const struct service *old,
				 struct service_spec *spec)
{
	struct ask *a = request_new(s, h, REQUEST_CONTROL);
	struct control_request r = {.op = old ? CONTROL_SERVICE_UPDATE : CONTROL_SERVICE_CREATE,
				    .id = old ? old->o.id : NULL,
				    .version = old ? old->o.version.index : 0,
				    .service = spec};

	if (!a)
		return NULL;
	a->request = table_dup(&control_request_table, &r);
	(void)snprintf(a->told, sizeof a->told, "%s service %s", old ? "update" : "create",
		       spec->name);
	request_begin(a);
	return a;
}

static struct ask *service_create(struct story *s, struct host *h, const char *name)
{
	uint64_t replicas = 1 + sim_random(&s->rig->sim, REPLICAS_MAX);
	int64_t delay = 200 * NS_PER_MS;
	struct service_spec spec = {
		.name = (char *)(uintptr_t)name,
		.task = {.container = &(struct container_spec){.image = (char *)SIM_IMAGE},
			 .restart = &(struct restart_policy){.delay = &delay}},
		.mode.replicated = &(struct replicated_mode){.replicas = &replicas}};

	return service_write(s, h, NULL, &spec);
}

struct ask *services_start(struct story *s, struct host *h)
{
	return service_create(s, h, "s0");
}

/* Scales the service to `replicas`, or with 0 replaces its tasks. Creates it if it is missing. */
static struct ask *service_change(struct story *s, struct host *h, const char *name,
				  uint64_t replicas)
{
	const struct service *old =
		(const struct service *)store_named(manager_store(h->manager), KIND_SERVICE, name);
	struct service_spec spec;
	struct ask *a;

	if (!old)
		return service_create(s, h, name);
	table_copy(&service_spec_table, &spec, &old->spec);
	if (replicas)
		*spec.mode.replicated->replicas = replicas;
	else
		spec.task.force_update++;
	a = service_write(s, h, old, &spec);
	table_done(&service_spec_table, &spec);
	return a;
}

struct ask *service_redeploy(struct story *s, struct host *h, const char *name)
{
	return service_change(s, h, name, 0);
}

struct ask *services_act(struct story *s)
{
	struct host *h = host_any(s, host_manages), *loader = host_any(s, host_is_up);
	struct sim *sim = &s->rig->sim;
	char name[8];

	if (!h)
		return NULL;
	if (sim_once_in(sim, 2)) {
		loader->image = ++s->builds + 1;
		sim_trace(sim, "build %u is loaded on %s", loader->image, loader->node.name);
	}
	(void)snprintf(name, sizeof name, "s%u", (unsigned)sim_random(sim, SERVICES));
	return service_change(s, h, name,
			      sim_once_in(sim, 2) ? 0 : 1 + sim_random(sim, REPLICAS_MAX));
}

/* ---- Convergence ---- */

static bool is_shown_running(const struct task *t)
{
	return t && t->status.state == TASK_RUNNING && task_is_wanted(t);
}

static const struct sim_container *running_find(const struct task *t, host_filter counts,
						unsigned *ret_n)
{
	const struct sim_container *found = NULL;

	*ret_n = 0;
	for (unsigned i = 0; i < rig->n_hosts; i++) {
		const struct sim_container *c = container_find(rig->hosts[i], t->o.id);

		if (c && c->running && counts(rig->hosts[i])) {
			found = c;
			++*ret_n;
		}
	}
	return found;
}

static const char *task_unrest(const struct store *store, const struct task *t, host_filter counts)
{
	const struct sim_container *c, *other;
	const struct task *peer;
	struct store_walk w;
	unsigned n;

	c = running_find(t, counts, &n);
	if (n != 1)
		return n ? "runs twice" : "is shown as running and has no running container";
	for (store_walk_service_tasks(&w, store, t->service); (peer = store_walk_next(&w));) {
		other = is_shown_running(peer) ? running_find(peer, counts, &n) : NULL;
		if (other && peer->template_version == t->template_version &&
		    strcmp(other->image, c->image) != 0)
			return "runs a different image from another task of the same version";
	}
	return NULL;
}

static const char *service_unrest(const struct store *store, const struct service *svc,
				  host_filter counts)
{
	static char why[160];
	const struct task *t;
	struct store_walk w;
	uint64_t running = 0;

	for (store_walk_service_tasks(&w, store, svc->o.id); (t = store_walk_next(&w));) {
		const char *text = is_shown_running(t) ? task_unrest(store, t, counts) : NULL;

		running += is_shown_running(t);
		if (text) {
			(void)snprintf(why, sizeof why, "task %s %s", t->o.id, text);
			return why;
		}
	}
	(void)snprintf(why, sizeof why, "service %s runs %u of %u tasks", svc->spec.name,
		       (unsigned)running, (unsigned)service_replicas(&svc->spec));
	return running == service_replicas(&svc->spec) ? "" : why;
}

const char *tasks_unrest(const struct store *store, host_filter counts)
{
	const struct service *svc;
	static char why[160];
	struct store_walk w;

	for (store_walk_kind(&w, store, KIND_SERVICE); (svc = store_walk_next(&w));) {
		const char *text = service_unrest(store, svc, counts);

		if (*text)
			return text;
	}
	for (unsigned i = 0; i < rig->n_hosts; i++) {
		const struct host *h = rig->hosts[i];

		if (counts(h) && *crashes_unrest(store, h))
			return crashes_unrest(store, h);
		for (const struct sim_container *c = h->containers; c && counts(h); c = c->next) {
			if (!c->running || is_shown_running(store_task(store, c->task)))
				continue;
			(void)snprintf(why, sizeof why,
				       "%s runs task %s, which is not shown as running",
				       h->node.name, c->task);
			return why;
		}
	}
	return "";
}
