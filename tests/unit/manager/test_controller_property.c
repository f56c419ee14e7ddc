/*
 * A property test of all controllers, with random histories.
 *
 * Services are created, changed and removed; nodes fail, drain, leave and return; tasks fail;
 * volumes are moved, restored and failed over; batches are lost; and leaders change. Controller
 * steps are interleaved at random. The invariants in controllers_rules.h must hold after each
 * batch. Once all nodes are back, every service must converge, after which the controllers must
 * make no further changes.
 *
 * The argument FIRST..LAST runs that range of seeds, and lists those that fail. With a single seed
 * in it, the store's changes are printed. The argument SEED runs one longer history.
 */
#include "model/value/labels.h"
#include "unit/manager/controllers_trace.h"
#include "unit/manager/controllers_volumes.h"

#include "base/limits/swarm/volumes.h"
#include "manager/rules/service_depends.h"
#include "model/service/depends.h"
#include "unit/seed.h"

#define NODES 6
#define SERVICES 8
#define NETWORKS 3
#define SEEDS 60
#define STEPS 300

static const char *pick(struct controllers *c, const char *letter, uint64_t n)
{
	static char text[4][16];
	static int turn;

	turn = (turn + 1) % 4;
	snprintf(text[turn], sizeof text[turn], "%s%" PRIu64, letter, controllers_random(c, n));
	return text[turn];
}

/* The order depends only on the name, so the checks know whether a slot may have two tasks. */
static struct update_config *random_update(struct controllers *c, const char *id)
{
	static const char *const actions[] = {"pause", "continue", "rollback"};
	bool start_first = id[strlen(id) - 1] % 2;
	struct update_config *u =
		update_make(controllers_random(c, 4), actions[controllers_random(c, 3)],
			    start_first ? "start-first" : "stop-first");

	u->delay = (int64_t)controllers_random(c, 3) * NS_PER_SEC;
	u->monitor = (int64_t)controllers_random(c, 5) * NS_PER_SEC;
	u->max_failure_ratio = (double)controllers_random(c, 3) / 4;
	return u;
}

/* Half are replicated. Only those use the small network, because the others cannot scale down. */
static struct service *random_mode(struct controllers *c, const char *id)
{
	switch (controllers_random(c, 6)) {
	case 0:
		return service_global_make(c, id);
	case 1:
		return service_job_make(c, id, 0, 0);
	case 2:
		return service_job_make(c, id, 1 + controllers_random(c, 3),
					1 + controllers_random(c, 6));
	default:
		return service_make(c, id, controllers_random(c, 7));
	}
}

/* May add a dependency on a lower-numbered service, which need not exist. This avoids cycles. */
static void random_wait(struct controllers *c, struct service *s)
{
	static const char *const conditions[] = {"service_started", "service_healthy:optional"};
	uint64_t number = strtoull(s->spec.name + 3, NULL, 10);
	auto_free char *label = NULL;

	if (number == 0 || controllers_random(c, 3))
		return;
	label = xasprintf("svc%" PRIu64 ":%s", controllers_random(c, number),
			  conditions[number % 2]);
	strmap_set(&s->spec.labels, DEPENDS_LABEL, label);
}

static void random_scaling(struct controllers *c, struct service *s)
{
	char most[8];

	snprintf(most, sizeof most, "%d", (int)(1 + controllers_random(c, 8)));
	strmap_set(&s->spec.labels, "shoal.autoscale.max", most);
	strmap_set(&s->spec.labels, "shoal.autoscale.cpu", "50");
	strmap_set(&s->spec.labels, "shoal.autoscale.window",
		   controllers_random(c, 2) ? "5s" : "1m");
}

static struct service *random_service(struct controllers *c, const char *id)
{
	struct service *s = random_mode(c, id);

	random_wait(c, s);

	if (s->spec.mode.replicated && controllers_random(c, 3) == 0)
		random_scaling(c, s);
	service_restart(s, (enum restart_condition)controllers_random(c, 3),
			(int64_t)controllers_random(c, 4) * NS_PER_SEC, controllers_random(c, 4),
			(int64_t)controllers_random(c, 3) * 20 * NS_PER_SEC);
	if (controllers_random(c, 4) == 0)
		strmap_set(&s->spec.labels, UPDATE_DEADLINE_LABEL, "5s");
	if (controllers_random(c, 2))
		service_reserve(s, (int64_t)controllers_random(c, 2) * CPU / 2, GIB / 8);
	if (controllers_random(c, 4) == 0)
		service_constrain(s, "node.labels.zone != west");
	if (controllers_random(c, 2))
		service_attach(s,
			       pick(c, "net", s->spec.mode.replicated ? NETWORKS : NETWORKS - 1));
	if (controllers_random(c, 3) == 0)
		service_publish(s, 80, 0);
	s->spec.update = random_update(c, id);
	s->spec.rollback = random_update(c, id);
	if (s->spec.mode.replicated && controllers_random(c, 2))
		strmap_set(&s->spec.labels, REBALANCE_LABEL, "auto");
	if (s->spec.mode.replicated && controllers_random(c, 3) == 0)
		random_sticky_start(c, s);
	if (s->spec.task.container && controllers_random(c, 2))
		random_protection(c, s);
	return s;
}

static void random_size(struct controllers *c, const char *id)
{
	struct service *s = controllers_edit(c, KIND_SERVICE, id);

	if (s->spec.mode.replicated)
		*s->spec.mode.replicated->replicas = controllers_random(c, 9);
	if (s->spec.mode.replicated_job)
		*s->spec.mode.replicated_job->total_completions = controllers_random(c, 7);
	service_change(c, s);
}

static bool service_is_there(struct controllers *c, const char *id)
{
	const struct service *s = store_service(c->store, id);

	return s && !s->pending_delete;
}

static void service_op(struct controllers *c)
{
	const char *id = pick(c, "svc", SERVICES);
	struct service *s;

	if (!store_service(c->store, id)) {
		service_add(c, random_service(c, id));
		return;
	}
	if (!service_is_there(c, id))
		return;
	switch (controllers_random(c, 13)) {
	case 10:
	case 11:
		if (store_service(c->store, id)->spec.mode.replicated)
			random_sticky_op(c, id, pick(c, "node", NODES));
		break;
	case 7:
		if (store_service(c->store, id)->spec.mode.replicated)
			service_rebalance(c, id);
		break;
	case 8:
	case 9:
		s = controllers_edit(c, KIND_SERVICE, id);
		strmap_set(&s->spec.labels, "x", controllers_random(c, 2) ? "odd" : "even");
		service_change(c, s);
		break;
	case 0:
		controllers_ask(c, &(struct control_request){.op = CONTROL_SERVICE_REMOVE,
							     .id = (char *)(uintptr_t)id});
		break;
	case 1:
	case 2:
		service_force(c, id);
		break;
	case 3:
	case 12:
		if (store_service(c->store, id)->previous_spec)
			service_roll_back(c, id);
		break;
	case 4:
		s = controllers_edit(c, KIND_SERVICE, id);
		service_constrain(s, controllers_random(c, 2) ? NULL : "node.labels.zone == east");
		service_change(c, s);
		break;
	default:
		random_size(c, id);
	}
}

static void node_label(struct controllers *c, const char *id)
{
	struct node *n = controllers_edit(c, KIND_NODE, id);

	strmap_set(&n->spec.labels, "zone", controllers_random(c, 2) ? "west" : "east");
	controllers_update(c, n);
}

static void node_op(struct controllers *c)
{
	const char *id = pick(c, "node", NODES);
	const struct node *n = store_node(c->store, id);

	if (!n) {
		node_add(c, id, (int64_t)(1 + controllers_random(c, 4)) * CPU, GIB);
		if (controllers_random(c, 4))
			node_upgrade(c, id);
		return;
	}
	switch (controllers_random(c, 10)) {
	case 0:
		if (n->status.state == NODE_DOWN)
			controllers_delete(c, KIND_NODE, id);
		break;
	case 1:
	case 2:
		node_label(c, id);
		break;
	case 3:
	case 4:
		node_availability(c, id, (enum node_availability)controllers_random(c, 3));
		break;
	case 5:
		node_availability(c, id, AVAILABILITY_ACTIVE);
		break;
	default:
		node_state(c, id, controllers_random(c, 2) ? NODE_DOWN : NODE_READY);
	}
}

/* Makes tasks fail, exit, hang or start slowly at random. */
static enum task_state random_fate(struct controllers *c, const struct task *t)
{
	static const enum task_state ends[] = {TASK_FAILED, TASK_REJECTED, TASK_COMPLETE};
	enum task_state goal = t->desired == TASK_READY ? TASK_READY : TASK_RUNNING;

	switch (controllers_random(c, 12)) {
	case 0:
		return ends[controllers_random(c, 3)];
	case 1:
	case 2:
		return t->status.state;
	case 3:
		return MAX_OF(t->status.state, MIN_OF(goal, TASK_PREPARING));
	default:
		return goal;
	}
}

/* Keeps new tasks in PREPARING, while running tasks continue. */
static enum task_state hardly_starts(struct controllers *c, const struct task *t)
{
	return t->status.state == TASK_RUNNING ? TASK_RUNNING : TASK_PREPARING;
}

static void some_agents(struct controllers *c)
{
	struct strs ids = {0};
	const struct task *t;
	struct store_walk w;

	store_walk_kind(&w, c->store, KIND_TASK);
	while ((t = store_walk_next(&w)))
		if (controllers_random(c, 3) == 0)
			strs_add(&ids, t->o.id);
	STRS_EACH (id, &ids) {
		t = store_task(c->store, id);
		/* A task can exit on its own before it receives the order to stop. */
		if (t && t->status.state == TASK_RUNNING && t->desired == TASK_SHUTDOWN &&
		    store_node(c->store, t->node) &&
		    store_node(c->store, t->node)->status.state != NODE_DOWN &&
		    controllers_random(c, 2))
			task_report(c, t, controllers_random(c, 4) ? TASK_COMPLETE : TASK_FAILED);
		else if (t)
			(void)agent_task(c, t);
	}
	strs_done(&ids);
}

static void some_loads(struct controllers *c)
{
	const struct task *t;
	struct store_walk w;

	store_walk_kind(&w, c->store, KIND_TASK);
	while ((t = store_walk_next(&w))) {
		int64_t cpu = (int64_t)controllers_random(c, 200) * (CPU / 100);
		struct task_load load = {.task = (char *)(uintptr_t)t->o.id,
					 .value = {&cpu, NULL, NULL}};

		if (controllers_random(c, 4))
			measures_put(&c->measures, &load, c->now);
	}
}

/* Runs a step and discards its batch. */
static void lost_step(struct controllers *c)
{
	struct changes batch;
	struct controller_step step = {.store = c->store,
				       .now_ns = c->now,
				       .new_id = controllers_new_id,
				       .new_id_arg = c,
				       .measures = &c->measures,
				       .out = &batch};
	struct controller *controller = c->controller[controllers_random(c, SERVICE_CONTROLLERS)];

	changes_init(&batch);
	(void)controller_run(controller, c->controller, CONTROLLERS, &step);
	changes_done(&batch);
}

/* Steps all controllers on one fork. Each sees the others' changes, but receives no events. */
static void forked_step(struct controllers *c)
{
	struct store *fork = store_fork(c->store);
	struct changes batch;
	struct controller_step step = {.store = fork,
				       .now_ns = c->now,
				       .new_id = controllers_new_id,
				       .new_id_arg = c,
				       .measures = &c->measures,
				       .out = &batch};
	struct store_result r;
	uint64_t first = controllers_random(c, CONTROLLERS);
	size_t from;

	changes_init(&batch);
	for (int i = 0; i < CONTROLLERS; i++) {
		struct controller *controller = c->controller[(first + (uint64_t)i) % CONTROLLERS];

		from = batch.n;
		(void)controller->class->step(controller, &step);
		store_stage(fork, &batch, from, &r);
		if (r.verdict != STORE_APPLIED)
			fail_msg("%s: verdict %d, change %zu, object %s", controller->class->name,
				 r.verdict, r.change, r.id);
	}
	store_free(fork);
	if (batch.n)
		controllers_apply(c, &batch);
	changes_done(&batch);
}

static void some_volumes(struct controllers *c)
{
	for (int i = 0; i < SERVICES / 2; i++)
		random_slot_request(c, pick(c, "svc", SERVICES), pick(c, "node", NODES));
	for (int i = 0; i < NODES; i++) {
		orders_answer(c, pick(c, "node", NODES), random_volume_fate);
		(void)controllers_step(c, VOLUMES, NULL);
	}
}

static void one_op(struct controllers *c)
{
	switch (controllers_random(c, 19)) {
	case 17:
	case 18:
		some_volumes(c);
		break;
	case 0:
	case 1:
		service_op(c);
		break;
	case 2:
	case 3:
		node_op(c);
		break;
	case 4:
	case 5:
		some_agents(c);
		break;
	case 6:
		c->now += (int64_t)controllers_random(c, 3000) * NS_PER_MS;
		break;
	case 7:
		if (controllers_random(c, 4) == 0)
			c->now += 61 * NS_PER_SEC;
		break;
	case 8:
		if (controllers_random(c, 4) == 0)
			controllers_reset(c);
		break;
	case 9:
		lost_step(c);
		break;
	case 10:
		forked_step(c);
		break;
	case 11:
		(void)controllers_settle(c);
		break;
	case 12:
		some_loads(c);
		break;
	default:
		(void)controllers_step(c, (enum which_controller)controllers_random(c, CONTROLLERS),
				       NULL);
	}
	check_unique_all(c->store);
	check_slots(c->store);
}

/* Brings all nodes back, with ample resources and in the zone that every constraint allows. */
static void heal(struct controllers *c)
{
	for (int i = 0; i < NODES; i++) {
		char id[16];
		struct node *n;

		snprintf(id, sizeof id, "node%d", i);
		if (!store_node(c->store, id))
			node_add(c, id, 1, 1);
		n = controllers_edit(c, KIND_NODE, id);
		n->status.state = NODE_READY;
		n->spec.availability = AVAILABILITY_ACTIVE;
		n->description.resources.nano_cpus = 100 * CPU;
		n->description.resources.memory = 100 * GIB;
		strmap_set(&n->spec.labels, "zone", "east");
		controllers_update(c, n);
	}
	c->fate = NULL;
}

/* A move is abandoned when the task that it was to replace completes, for example. */
static bool is_abandoned(const struct task *t)
{
	return t->relocation && t->relocation->failed && !t->relocation->up;
}

/* A rollback stops an update's start-first task, and keeps the task that it was to replace. */
static bool is_rolled_back(const struct service *s, const struct task *t)
{
	return t->update && !t->update->up && !task_is_wanted(t) &&
	       t->template_version != s->template_version;
}

/* Returns true if the task is the last of its slot or node, and its policy allows no restart. */
static bool has_ended(struct controllers *c, const struct task *t)
{
	const struct service *s = store_service(c->store, t->service);
	struct restart_rules rules;
	const struct task *other;
	struct store_walk w;

	restart_rules_of(&s->spec.task, &rules);
	if (task_is_wanted(t) || t->desired == TASK_REMOVE)
		return false;
	if (!task_has_finished(t) && rules.condition != RESTART_NONE &&
	    !(rules.condition != RESTART_ANY && is_abandoned(t)))
		return false;
	store_walk_service_tasks(&w, c->store, t->service);
	while ((other = store_walk_next(&w)))
		if (task_same_place(t, other) && task_iteration(t) == task_iteration(other) &&
		    other->desired != TASK_REMOVE && other->o.created > t->o.created &&
		    !is_abandoned(other) && !is_rolled_back(s, other))
			return false;
	return true;
}

static size_t slots_filled(struct controllers *c, const char *id)
{
	bool seen[16] = {false};
	const struct task *t;
	struct store_walk w;
	size_t n = 0;

	store_walk_service_tasks(&w, c->store, id);
	while ((t = store_walk_next(&w))) {
		assert_in_range(t->slot, 1, 15);
		if (seen[t->slot] || !(is_running(t) || has_ended(c, t)))
			continue;
		seen[t->slot] = true;
		n++;
	}
	return n;
}

/* Checks that each node runs a current task, unless the restart policy has ended it. */
static void check_global(struct controllers *c, const struct service *s)
{
	const struct task *t;
	struct store_walk w;
	size_t n = 0;

	for (int i = 0; i < NODES; i++) {
		char node[16];
		bool ended = false, runs = false;

		snprintf(node, sizeof node, "node%d", i);
		store_walk_service_tasks(&w, c->store, s->o.id);
		while ((t = store_walk_next(&w))) {
			if (strcmp(t->node, node) != 0)
				continue;
			runs |= is_running(t) && service_task_is_current(c->store, s, t);
			ended |= has_ended(c, t);
		}
		n += runs || ended;
	}
	assert_int_equal(n, NODES);
}

/*
 * Checks that each slot or node has completed in this iteration or was abandoned, and that no
 * task is still live.
 */
static void check_job(struct controllers *c, const struct service *s)
{
	uint64_t want = s->spec.mode.global_job ? NODES : job_completions(&s->spec);
	const struct task *t;
	struct store_walk w;
	unsigned done = 0;

	store_walk_service_tasks(&w, c->store, s->o.id);
	while ((t = store_walk_next(&w))) {
		assert_false(task_is_live(t));
		if (task_iteration(t) == service_iteration(s) && t->slot < want &&
		    (t->status.state == TASK_COMPLETE || has_ended(c, t)))
			done |= 1u << (t->global ? (uint64_t)(t->node[4] - '0') : t->slot);
	}
	assert_int_equal(done, (1u << want) - 1);
}

static void check_replicated(struct controllers *c, const struct service *s)
{
	assert_int_equal(slots_filled(c, s->o.id), service_replicas(&s->spec));
	for (uint64_t slot = 1; slot < 16; slot++)
		if (task_in(c, s->o.id, slot))
			assert_true(
				service_task_is_current(c->store, s, task_in(c, s->o.id, slot)));
}

/* Checks the task history limit, allowing for the extra tasks that a restart window needs. */
static void check_history(struct controllers *c, const struct service *s)
{
	size_t limit = MAX_OF(cluster_history_kept(store_cluster(c->store)), (size_t)1);
	struct restart_rules rules;
	const struct task *t, *other;
	struct store_walk w, v;

	restart_rules_of(&s->spec.task, &rules);
	if (rules.window && rules.max_attempts)
		limit += (size_t)rules.max_attempts + 1;
	store_walk_service_tasks(&w, c->store, s->o.id);
	while ((t = store_walk_next(&w))) {
		size_t n = 0;

		store_walk_service_tasks(&v, c->store, s->o.id);
		while ((other = store_walk_next(&v)))
			n += task_same_place(t, other) && !task_is_wanted(other) &&
			     !(other->iteration && other->status.state == TASK_COMPLETE &&
			       task_iteration(other) == service_iteration(s));
		assert_in_range(n, 0, limit);
	}
}

static void check_converged(struct controllers *c)
{
	const struct service *s;
	const struct template *template;
	struct store_walk w;

	store_walk_kind(&w, c->store, KIND_SERVICE);
	while ((s = store_walk_next(&w))) {
		assert_false(s->pending_delete);
		check_history(c, s);
		assert_true(!s->rebalance || s->rebalance->state != REBALANCE_MOVING);
		if (s->update_status && s->update_status->state != UPDATE_COMPLETED)
			assert_int_equal(s->update_status->state, UPDATE_ROLLBACK_COMPLETED);
		if (s->spec.mode.replicated)
			check_replicated(c, s);
		else if (s->spec.mode.global)
			check_global(c, s);
		else
			check_job(c, s);
		LIST_EACH (a, &s->spec.task.networks)
			assert_int_equal(s->endpoint.vips.n, 1);
	}
	store_walk_kind(&w, c->store, KIND_TEMPLATE);
	while ((template = store_walk_next(&w)))
		assert_true(store_service(c->store, template->service) &&
			    (store_service(c->store, template->service)->template_version ==
				     template->template_version ||
			     service_good_template(store_service(c->store, template->service)) ==
				     template->template_version ||
			     store_template_users(c->store, template->service,
						  template->template_version)));
}

/* Removes unmet dependencies, since the awaited service may have been removed or have exited. */
static void wait_no_more(struct controllers *c)
{
	for (int i = 0; i < SERVICES; i++) {
		char id[16];
		struct service *s;

		snprintf(id, sizeof id, "svc%d", i);
		if (!service_is_there(c, id) || !service_is_held(store_service(c->store, id)))
			continue;
		s = controllers_edit(c, KIND_SERVICE, id);
		strmap_remove(&s->spec.labels, DEPENDS_LABEL);
		service_change(c, s);
	}
}

/* Resumes updates that earlier failures have paused. */
static void resume(struct controllers *c)
{
	for (int i = 0; i < SERVICES; i++) {
		const struct service *s;
		char id[16];

		snprintf(id, sizeof id, "svc%d", i);
		s = store_service(c->store, id);
		if (s && update_is_open(s->update_status) &&
		    !update_is_in_progress(s->update_status))
			service_change(c, controllers_edit(c, KIND_SERVICE, id));
	}
}

/* Scales the service to one replica, and removes its labels to disable autoscaling. */
static void scale_back(struct controllers *c, const char *id)
{
	struct service *s = controllers_edit(c, KIND_SERVICE, id);

	strmap_done(&s->spec.labels);
	*s->spec.mode.replicated->replicas = 1;
	service_change(c, s);
}

/*
 * Checks that a drained node empties, even during updates whose new tasks never start. Unwanted
 * tasks that were never assigned do not count.
 */
static void check_drain(struct controllers *c)
{
	const struct task *t;
	struct store_walk w;

	c->fate = controllers_random(c, 2) ? NULL : hardly_starts;
	for (int i = 0; i < SERVICES; i++) {
		char id[16];

		snprintf(id, sizeof id, "svc%d", i);
		if (service_is_there(c, id) && controllers_random(c, 2))
			service_force(c, id);
	}
	controllers_pass(c, (int64_t)controllers_random(c, 3) * NS_PER_SEC);
	node_availability(c, "node0", AVAILABILITY_DRAIN);
	controllers_pass(c, 1200 * NS_PER_SEC);
	store_walk_node_tasks(&w, c->store, "node0");
	while ((t = store_walk_next(&w)))
		assert_true(t->status.state > TASK_RUNNING ||
			    (t->status.state < TASK_ASSIGNED && !task_is_wanted(t)));
}

/* Without their labels, no slot may keep any data beyond a day. */
static void volumes_end(struct controllers *c)
{
	for (int i = 0; i < 3 && store_count(c->store, KIND_SLOT_DATA); i++) {
		volumes_quiet(c, NULL);
		controllers_pass(c, LIMIT_OPERATION_KEPT_S * NS_PER_SEC);
	}
	assert_int_equal(store_count(c->store, KIND_SLOT_DATA), 0);
}

static void history_limit_set(struct controllers *c, int64_t limit)
{
	struct cluster *cluster = object_new(KIND_CLUSTER, "cluster", c->now);
	struct changes batch;

	cluster->feature_level = FEATURE_LEVEL;
	cluster->ingress_created = true;
	cluster->spec.name = xstrdup("default");
	cluster->spec.orchestration.task_history = xmemdup(&limit, sizeof limit);
	changes_init(&batch);
	changes_create(&batch, &cluster->o);
	controllers_apply(c, &batch);
}

static unsigned resets_used[SERVICES];

static void check_release(void *arg, const struct object *old, const struct object *new)
{
	if (new &&new->kind == KIND_SERVICE)
		check_rule(new, release_rule_broken((const struct service *)old,
						    (const struct service *)new,
						    &resets_used[new->id[3] - '0']));
}

static uint64_t next_seed, last_seed;
static size_t history_steps = STEPS;
static bool traces;

static void one_life(uint64_t seed, size_t steps)
{
	struct controllers *c = controllers_new(seed);
	struct store_watch trace = {.changed = trace_change, .arg = c};
	struct store_watch releases = {.changed = check_release};
	size_t batches;

	store_watch_add(c->store, &releases);
	c->ticks = true;
	if (traces)
		store_watch_add(c->store, &trace);
	c->advances = seed % 2;
	c->fate = random_fate;
	history_limit_set(c, (int64_t)controllers_random(c, 4));
	repository_add(c);
	for (int i = 0; i < NETWORKS; i++) {
		char id[16];

		snprintf(id, sizeof id, "net%d", i);
		/* The last network is small enough to run out of addresses. */
		network_add(c, id, i == NETWORKS - 1 ? "10.9.0.0/28" : NULL);
	}
	for (int i = 0; i < NODES / 2; i++)
		node_op(c);
	for (size_t i = 0; i < steps; i++)
		one_op(c);
	heal(c);
	/* Scale down, because the small network may not have addresses for all replicas. */
	for (int i = 0; i < SERVICES; i++) {
		char id[16];

		snprintf(id, sizeof id, "svc%d", i);
		if (service_is_there(c, id) && store_service(c->store, id)->spec.mode.replicated)
			scale_back(c, id);
		else if (service_is_there(c, id) && store_service(c->store, id)->spec.mode.global)
			service_force(c, id); /* an update may have paused */
	}
	controllers_pass(c, 900 * NS_PER_SEC);
	volumes_end(c);
	wait_no_more(c);
	resume(c);
	controllers_pass(c, 900 * NS_PER_SEC);
	check_converged(c);
	batches = c->batches;
	controllers_pass(c, 24 * 3600 * NS_PER_SEC);
	controllers_reset(c);
	controllers_pass(c, 24 * 3600 * NS_PER_SEC);
	assert_int_equal(c->batches, batches);
	check_drain(c);
	if (traces)
		store_watch_remove(c->store, &trace);
	store_watch_remove(c->store, &releases);
	controllers_free(c);
}

static void random_lives(void **state)
{
	for (; next_seed <= last_seed; next_seed++)
		one_life(next_seed, history_steps);
}

static void range_read(const char *text)
{
	char *end;

	next_seed = last_seed = strtoull(text, &end, 10);
	if (strncmp(end, "..", 2) == 0)
		last_seed = strtoull(end + 2, NULL, 10);
	else
		history_steps *= 10;
	traces = *end && next_seed == last_seed;
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {TEST(random_lives)};
	int failed = 0;

	if (argc > 1) {
		range_read(argv[1]);
	} else {
		next_seed = test_seed();
		last_seed = next_seed + SEEDS - 1;
	}
	for (; next_seed <= last_seed && RUN_TESTS(tests) != 0; next_seed++) {
		print_message("seed %" PRIu64 " failed\n", next_seed);
		failed = 1;
	}
	return failed;
}
