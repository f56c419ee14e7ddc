/*
 * Benchmarks the scheduler, the controllers and the store: bench_placement [NODES TASKS].
 *
 * It measures the scheduler alone, and then the life of tasks on a leader: from replicas to
 * assigned tasks, their agents' reports, a new leader, a drained node, scaling down and removal.
 * Each batch is encoded, decoded and applied, but without Raft or a disk. Nothing blocks, so all
 * times are CPU time. The default is 100,000 tasks on 1,000 nodes.
 */
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/clock.h"
#include "base/heap.h"
#include "base/limits/ids.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "manager/controller/controller.h"
#include "manager/store/idset.h"
#include "model/swarm/service.h"
#include "scheduler/scheduler.h"

#define GROUP 100
#define REPORTS 250 /* status reports in one batch */

static size_t n_nodes = 1000, n_tasks = 100000;

static int64_t cpu_ns(void)
{
	struct timespec t;

	(void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return t.tv_sec * NS_PER_SEC + t.tv_nsec;
}

static double seconds_since(int64_t began)
{
	return (double)(cpu_ns() - began) / 1e9;
}

static struct node *node_make(size_t i)
{
	char id[ID_CLUSTER_LEN + 1];
	struct node *n;

	(void)snprintf(id, sizeof id, "%08xnode%013u", (unsigned)i * 0x9e3779b1u, (unsigned)i);
	n = object_new(KIND_NODE, id, 1);
	n->status.state = NODE_READY;
	n->description.hostname = xstrdup(id);
	n->description.resources.nano_cpus = 64 * NS_PER_SEC;
	n->description.resources.memory = 256LL << 30;
	strmap_set(&n->spec.labels, "zone", i % 2 ? "east" : "west");
	return n;
}

static void spec_fill(struct task_spec *spec)
{
	spec->resources = xcalloc(1, sizeof *spec->resources);
	spec->resources->reservations = xcalloc(1, sizeof(struct resources));
	spec->resources->reservations->nano_cpus = NS_PER_SEC / 10;
	spec->resources->reservations->memory = 64LL << 20;
	spec->placement = xcalloc(1, sizeof *spec->placement);
	strs_add(&spec->placement->constraints, "node.labels.zone != north");
}

/* Measures the scheduler alone, placing `group` tasks per call. */
static void bench_alone(const char *name, size_t group)
{
	struct scheduler *s = scheduler_new();
	struct node **nodes = xcalloc(n_nodes, sizeof(struct node *));
	const char **chosen = xcalloc(group, sizeof(char *));
	struct task_spec spec = {0};
	auto_buf why = BUF_INIT(SCHED_WHY_MAX);
	int64_t began;

	for (size_t i = 0; i < n_nodes; i++)
		scheduler_node_set(s, nodes[i] = node_make(i));
	spec_fill(&spec);
	began = cpu_ns();
	for (size_t done = 0; done < n_tasks; done += group) {
		char service[32];
		struct sched_group g = {.service = service, .template_version = 1, .spec = &spec};

		(void)snprintf(service, sizeof service, "service%zu", done);
		if (scheduler_place(s, &g, "1.0", group, 0, chosen, &why) != group)
			exit(1);
		scheduler_rollback(s);
		for (size_t i = 0; i < group; i++)
			scheduler_hold(s, &g, chosen[i], true);
	}
	(void)printf("%s %.0f tasks/s\n", name, (double)n_tasks / seconds_since(began));
	scheduler_free(s);
	for (size_t i = 0; i < n_nodes; i++)
		object_free(&nodes[i]->o);
	table_done(&task_spec_table, &spec);
	free(nodes);
	free(chosen);
}

struct leader {
	struct store *store;
	struct controller *controller[CONTROLLER_COUNT];
	struct store_watch watch;
	uint64_t ids;
	int64_t now_ns;
	struct idset told;                  /* tasks whose agents have something to report */
	double longest_s[CONTROLLER_COUNT]; /* of a step, with applying its changes */
	size_t changes;
};

static void leader_new_id(void *arg, char ret[ID_CLUSTER_LEN + 1])
{
	struct leader *l = arg;

	(void)snprintf(ret, ID_CLUSTER_LEN + 1, "%016" PRIx64 "%09" PRIu64,
		       l->ids * 0x9e3779b97f4a7c15u, l->ids);
	l->ids++;
}

static bool agent_has_news(const struct task *t)
{
	return t->status.state >= TASK_ASSIGNED &&
	       t->status.state < (task_is_wanted(t) ? t->desired : TASK_COMPLETE);
}

static void leader_changed(void *arg, const struct object *old, const struct object *new)
{
	struct leader *l = arg;

	for (int i = 0; i < CONTROLLER_COUNT; i++)
		controller_event(l->controller[i], l->store, old, new);
	if (new &&new->kind == KIND_TASK && agent_has_news((const struct task *)new))
		(void)idset_add(&l->told, new->id);
}

static void leader_apply(struct leader *l, struct changes *c)
{
	auto_buf bytes = BUF_INIT(LIMIT_ENTRY);
	struct store_result r;

	if (changes_encode(c, &bytes) < 0 ||
	    store_apply(l->store, bytes.p, bytes.len, &r, NULL) < 0 || r.verdict != STORE_APPLIED)
		exit(1);
	l->changes += c->n;
	changes_done(c);
	while (store_collect(l->store))
		;
}

/* Returns true if the controller has made changes or wants another step at once. */
static bool leader_step(struct leader *l, int which)
{
	struct changes c;
	struct controller_step step = {.store = l->store,
				       .now_ns = l->now_ns,
				       .new_id = leader_new_id,
				       .new_id_arg = l,
				       .out = &c};
	int64_t began = cpu_ns();
	bool more;

	changes_init(&c);
	more = controller_run(l->controller[which], l->controller, CONTROLLER_COUNT, &step) <=
		       l->now_ns ||
	       c.n > 0;
	if (!more) {
		changes_done(&c);
		return false;
	}
	if (c.n)
		leader_apply(l, &c);
	l->longest_s[which] = MAX_OF(l->longest_s[which], seconds_since(began));
	return true;
}

static void leader_settle(struct leader *l)
{
	for (bool any = true; any;) {
		any = false;
		for (int i = 0; i < CONTROLLER_COUNT; i++)
			any |= leader_step(l, i);
	}
}

static void services_add(struct leader *l, size_t count, uint64_t replicas)
{
	struct changes c;

	for (size_t i = 0; i < count; i++) {
		char id[ID_CLUSTER_LEN + 1], version[TEMPLATE_ID_MAX];
		struct template *t;
		struct service *s;

		(void)snprintf(id, sizeof id, "%08zxservice0123456789",
			       i * 0x9e3779b1u & 0xffffffffu);
		s = object_new(KIND_SERVICE, id, 1);
		s->spec.name = xstrdup(id);
		s->spec.mode.replicated = xcalloc(1, sizeof *s->spec.mode.replicated);
		s->spec.mode.replicated->replicas = xmemdup(&replicas, sizeof replicas);
		s->template_version = s->spec_version = 1;
		spec_fill(&s->spec.task);
		LIST_ADD(&s->spec.task.networks)->target = xstrdup("network");
		template_id(id, 1, version);
		t = object_new(KIND_TEMPLATE, version, 1);
		t->service = xstrdup(id);
		t->template_version = 1;
		t->service_name = xstrdup(id);
		table_copy(&task_spec_table, &t->spec, &s->spec.task);
		changes_init(&c);
		changes_create(&c, &s->o);
		changes_create(&c, &t->o);
		leader_apply(l, &c);
	}
}

static void cluster_add(struct leader *l)
{
	struct network *n = object_new(KIND_NETWORK, "network", 1);
	struct changes c;

	changes_init(&c);
	n->spec.name = xstrdup("network");
	n->spec.driver = xstrdup("overlay");
	LIST_ADD(&n->spec.ipam.config)->subnet = xstrdup("10.128.0.0/9");
	changes_create(&c, &n->o);
	leader_apply(l, &c);
	for (size_t i = 0; i < n_nodes; i++) {
		changes_create(&c, &node_make(i)->o);
		leader_apply(l, &c);
	}
}

/* Adds the report that the task's container runs, or has exited. */
static void agent_report(struct leader *l, const struct task *old, struct changes *c)
{
	struct task *t;

	if (old->desired == TASK_REMOVE) { /* as control_task_status() does */
		changes_delete(c, &old->o);
		return;
	}
	t = object_clone(&old->o);
	t->status.state = task_is_wanted(t) ? t->desired : TASK_SHUTDOWN;
	str_set(&t->status.message, task_state_name(t->status.state));
	if (!t->status.container) {
		t->status.container = xcalloc(1, sizeof *t->status.container);
		t->status.container->container = xasprintf("%64s", t->o.id);
		t->status.container->pid = 12345;
	}
	changes_update(c, &old->o, &t->o, l->now_ns);
}

/* Runs the controllers and agents until they have had nothing to do for a few seconds. */
static void leader_run(struct leader *l)
{
	struct changes c;

	changes_init(&c);
	for (int idle = 0; idle < 5; idle++) {
		for (leader_settle(l); l->told.head; leader_settle(l)) {
			while (l->told.head && c.n < REPORTS) {
				agent_report(l, store_task(l->store, l->told.head->id), &c);
				idset_drop(&l->told, l->told.head);
			}
			leader_apply(l, &c);
		}
		l->now_ns += NS_PER_SEC;
	}
}

static size_t memory_used(void)
{
	(void)malloc_trim(0);
	return mallinfo2().uordblks + mallinfo2().hblkhd;
}

static struct leader *leader_new(void)
{
	struct leader *l = xcalloc(1, sizeof *l);

	l->store = store_new();
	l->now_ns = NS_PER_SEC;
	for (int i = 0; i < CONTROLLER_COUNT; i++) {
		l->controller[i] = controller_makers[i]();
		controller_reset(l->controller[i], l->store);
	}
	l->watch.changed = leader_changed;
	l->watch.arg = l;
	store_watch_add(l->store, &l->watch);
	return l;
}

static void leader_free(struct leader *l)
{
	for (int i = 0; i < CONTROLLER_COUNT; i++)
		controller_free(l->controller[i]);
	store_watch_remove(l->store, &l->watch);
	store_free(l->store);
	free(l);
}

/* Measures rebuilding the controllers' state, as a new leader does. */
static void derive(struct leader *l, const char *name)
{
	struct controller_derive at = {0};
	double longest = 0, whole = 0;

	for (bool more = true; more;) {
		int64_t began = cpu_ns();

		more = controller_derive(l->controller, CONTROLLER_COUNT, l->store, &at);
		longest = MAX_OF(longest, seconds_since(began));
		whole += seconds_since(began);
	}
	(void)printf("%s_derive %.1f ms\n", name, whole * 1e3);
	(void)printf("%s_derive_longest %.1f ms\n", name, longest * 1e3);
	leader_settle(l);
}

static void node_drain(struct leader *l)
{
	const struct object *old;
	struct store_walk w;
	struct changes c;
	struct node *n;

	store_walk_kind(&w, l->store, KIND_NODE);
	old = store_walk_next(&w);
	n = object_clone(old);
	n->spec.availability = AVAILABILITY_DRAIN;
	changes_init(&c);
	changes_update(&c, old, &n->o, l->now_ns);
	leader_apply(l, &c);
}

/* Halves or removes every service. */
static void services_shrink(struct leader *l, bool remove)
{
	struct store *before = store_fork(l->store);
	const struct object *old;
	struct store_walk w;
	struct changes c;

	changes_init(&c);
	for (store_walk_kind(&w, before, KIND_SERVICE); (old = store_walk_next(&w));) {
		struct service *s = object_clone(old);

		*s->spec.mode.replicated->replicas /= 2;
		s->pending_delete = remove;
		changes_update(&c, old, &s->o, l->now_ns);
		leader_apply(l, &c);
	}
	store_free(before);
}

/* Runs one phase, and prints its rate for `tasks` tasks. Exits unless `left` tasks remain. */
static void phase(struct leader *l, void (*run)(struct leader *l), const char *name,
		  const char *figure, size_t tasks, size_t left)
{
	int64_t began = cpu_ns();

	run(l);
	(void)printf("%s_%s %.0f tasks/s\n", name, figure, (double)tasks / seconds_since(began));
	if (store_count(l->store, KIND_TASK) != left)
		exit(1);
}

static void bench_controllers(const char *name, size_t services)
{
	struct leader *l = leader_new();
	size_t before;

	cluster_add(l);
	services_add(l, services, n_tasks / services);
	while (leader_step(l, CONTROLLER_ALLOCATOR))
		;
	before = memory_used();
	l->changes = 0;
	phase(l, leader_settle, name, "created_to_assigned", n_tasks, n_tasks);
	(void)printf("%s_changes_until_assigned %.2f changes/task\n", name,
		     (double)l->changes / (double)n_tasks);
	phase(l, leader_run, name, "reported", n_tasks, n_tasks);
	(void)printf("%s_memory_task_on_leader %zu bytes\n", name,
		     (memory_used() - before) / n_tasks);
	derive(l, name);
	services_shrink(l, false);
	phase(l, leader_run, name, "scaled_down", n_tasks / 2, n_tasks / 2);
	node_drain(l);
	leader_run(l);
	services_shrink(l, true);
	phase(l, leader_run, name, "removed", n_tasks / 2, 0);
	for (int i = 0; i < CONTROLLER_COUNT; i++)
		if (l->longest_s[i] > 0)
			(void)printf("%s_%s_longest_step %.2f ms\n", name,
				     l->controller[i]->class->name, l->longest_s[i] * 1e3);
	leader_free(l);
}

int main(int argc, char **argv)
{
	if (argc == 3) {
		n_nodes = strtoul(argv[1], NULL, 10);
		n_tasks = strtoul(argv[2], NULL, 10);
	}
	if ((argc != 1 && argc != 3) || n_nodes < 2 || n_tasks < GROUP || n_tasks % GROUP != 0) {
		(void)fprintf(stderr, "usage: bench_placement [NODES TASKS], with at least 2 nodes "
				      "and a multiple of 100 tasks\n");
		return 2;
	}
	heap_configure(); /* as in the daemon */
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	bench_alone("placement_groups_of_100", GROUP);
	bench_alone("placement_groups_of_1", 1);
	bench_controllers("services_of_100", n_tasks / GROUP);
	bench_controllers("one_service", 1);
	return 0;
}
