/*
 * End-to-end tests of managers that leave a swarm of three, or are removed from it.
 */
#include "unit/whole/rig_three.h"

#include "manager/raft/raft_impl.h"

/* A removed manager loses its vote and its streams, and its certificate is rejected. */
static void test_manager_removed(void **state)
{
	struct rig *r = rig_three();
	struct host *gone = &r->hosts[2];
	struct asked a;

	(void)state;
	assert_ptr_equal(rig_leader(r), &r->hosts[0]);
	a = host_name(&r->hosts[1], CONTROL_NODE_REMOVE, gone->node, false);
	assert_int_equal(a.status, -EBUSY);
	a = host_name(&r->hosts[1], CONTROL_NODE_REMOVE, gone->node, true);
	assert_ok(a.status, &a.e);
	RIG_UNTIL(r, voters_of(&r->hosts[0]) == 2);
	RIG_UNTIL(r, gone->doubts);
	assert_false(r->hosts[0].doubts || r->hosts[1].doubts);
	RIG_UNTIL(r, manager_readable(gone->manager, NULL) == -EHOSTUNREACH);
	host_session(gone);
	RIG_UNTIL(r, gone->refused == -EACCES || gone->refused == -EAGAIN ||
			     gone->refused == -EHOSTUNREACH);
	RIG_RUN_MS(r, 1000);
	assert_false(gone->connected);
	assert_ptr_equal(rig_leader(r), &r->hosts[0]);
	assert_int_equal(create_anyhow(&r->hosts[1], "after", 0).status, 0);
	assert_int_equal(host_create(gone, "never", 0).status, -EHOSTUNREACH);
	rig_done(r);
}

/* To remove the leader's own node, the leader first transfers leadership. A retry then succeeds. */
static void test_leader_removed(void **state)
{
	struct rig *r = rig_three();
	struct host *gone = rig_leader(r);
	struct asked a = host_name(gone, CONTROL_NODE_REMOVE, gone->node, false);

	(void)state;
	assert_int_equal(a.status, -EBUSY); /* without force */
	assert_ptr_equal(rig_leader(r), gone);
	a = host_name(&r->hosts[1], CONTROL_NODE_REMOVE, gone->node, true);
	assert_int_equal(a.status, -EAGAIN);
	RIG_UNTIL(r, rig_leader(r) && rig_leader(r) != gone);
	RIG_UNTIL(r, (a = host_name(rig_leader(r), CONTROL_NODE_REMOVE, gone->node, true),
		      a.status == 0));
	RIG_UNTIL(r, gone->doubts);
	RIG_UNTIL(r, voters_of(&r->hosts[1]) == 2 && voters_of(&r->hosts[2]) == 2);
	a = create_anyhow(&r->hosts[1], "after", 0);
	assert_ok(a.status, &a.e);
	rig_done(r);
}

/* Makes `h` leave. It gives up its vote first, even as the leader, so the quorum shrinks. */
static void leave(struct rig *r, struct host *h)
{
	struct asked a = {0};

	manager_leave(h->manager, asked_done, &a);
	RIG_UNTIL(r, a.done);
	assert_ok(a.status, &a.e);
	host_close(h);
	host_cut(h);
}

static void test_managers_leave(void **state)
{
	struct rig *r = rig_three();
	struct host *first = rig_leader(r), *second = &r->hosts[1], *last = &r->hosts[2];
	struct asked a;

	(void)state;
	leave(r, first);
	RIG_UNTIL(r, voters_of(second) == 2 && voters_of(last) == 2);
	RIG_UNTIL(r, node_state_of(second, first->node) == NODE_DOWN);
	assert_int_equal(store_node(manager_store(second->manager), first->node)->spec.role,
			 ROLE_WORKER);
	leave(r, second);
	RIG_UNTIL(r, voters_of(last) == 1 && rig_leader(r) == last);
	a = create_anyhow(last, "after", 0);
	assert_ok(a.status, &a.e);
	a = host_name(last, CONTROL_NODE_REMOVE, first->node, false);
	assert_ok(a.status, &a.e);
	/* The last manager needs nobody's agreement to leave. */
	leave(r, last);
	rig_done(r);
}

/* Lets a new manager leave after some iterations of the loop. Returns whether it had a vote. */
static bool new_manager_leave(unsigned iterations)
{
	struct rig *r = rig_new();
	struct host *m = &r->hosts[0], *h = host_new(r, 1);
	struct asked a;
	bool promoted;

	assert_int_equal(host_join(h, m, r->manager_token), 0);
	host_open(h);
	while (iterations-- > 0)
		loop_step(&r->loop);
	promoted = voters_of(m) == 2;
	leave(r, h);
	a = create_anyhow(m, "after", 0);
	assert_ok(a.status, &a.e);
	assert_int_equal(store_node(manager_store(m->manager), h->node)->spec.role, ROLE_WORKER);
	assert_int_equal(voters_of(m), 1);
	rig_done(r);
	return promoted;
}

/* A new manager may leave at any point, even during its promotion, without blocking the others. */
static void test_new_managers_leave(void **state)
{
	(void)state;
	for (unsigned iterations = 0; !new_manager_leave(iterations); iterations += 3)
		assert_true(iterations < 1000);
}

/* The leader sends nothing to a manager without a vote, so that may know no leader by the end. */
static void test_leave_is_confirmed_by_the_last_leader(void **state)
{
	struct rig *r = rig_three();
	struct host *late = &r->hosts[2];
	struct asked a;

	(void)state;
	host_cut(late);
	RIG_UNTIL(r, !raft_node_leader(manager_raft(late->manager)));
	RIG_UNTIL(r, (a = host_name(&r->hosts[0], CONTROL_NODE_REMOVE, late->node, true),
		      a.status == 0));
	RIG_UNTIL(r, voters_of(&r->hosts[0]) == 2 && voters_of(&r->hosts[1]) == 2);
	host_heal(late);
	leave(r, late);
	rig_done(r);
}

/* A manager that becomes the last one while leaving must stay, because other nodes remain. */
static void test_last_one_stays(void **state)
{
	struct rig *r = rig_new();
	struct host *other = rig_manager(r, 1), *h = &r->hosts[0];
	struct asked a = {0};

	(void)state;
	(void)rig_worker(r, 2);
	manager_leave_prepare(h->manager);
	leave(r, other);
	manager_leave(h->manager, asked_done, &a);
	RIG_UNTIL(r, a.done);
	assert_int_equal(a.status, -EBUSY);
	assert_int_equal(create_anyhow(h, "after", 0).status, 0);
	a = (struct asked){0};
	manager_leave_prepare(h->manager); /* this request is made as the last manager */
	manager_leave(h->manager, asked_done, &a);
	RIG_UNTIL(r, a.done);
	assert_ok(a.status, &a.e);
	rig_done(r);
}

/* The unreachable manager can be removed. A reachable one cannot, even with force. */
static void test_majority_kept(void **state)
{
	struct rig *r = rig_three();
	struct host *lost = &r->hosts[2], *other = &r->hosts[1];
	struct asked a;

	(void)state;
	host_cut(lost);
	RIG_UNTIL(r,
		  manager_reachability(r->hosts[0].manager, lost->node) != REACHABILITY_REACHABLE);
	a = host_name(&r->hosts[0], CONTROL_NODE_REMOVE, other->node, true);
	assert_int_equal(a.status, -EBUSY);
	assert_non_null(strstr(a.e.msg, "loss of quorum"));
	a = host_name(&r->hosts[0], CONTROL_NODE_REMOVE, lost->node, true);
	assert_ok(a.status, &a.e);
	assert_int_equal(voters_of(&r->hosts[0]), 2);
	assert_int_equal(create_anyhow(other, "after", 0).status, 0);
	rig_done(r);
}

/*
 * One follower is connected but silent. Removing the other follower would lose quorum, so the
 * request is rejected.
 */
static void test_a_silent_manager_counts_for_nothing(void **state)
{
	struct rig *r = rig_three();
	struct raft_node *silent = manager_raft(r->hosts[2].manager);
	const char *other = r->hosts[1].node;
	struct host *leader = &r->hosts[0];
	struct asked a;

	(void)state;
	silent->started = false; /* makes it drop all Raft messages */
	RIG_UNTIL(r, !raft_node_is_responsive(manager_raft(leader->manager), silent->id));
	assert_int_equal(manager_reachability(leader->manager, r->hosts[2].node),
			 REACHABILITY_REACHABLE);
	a = host_name(leader, CONTROL_NODE_REMOVE, other, true);
	assert_int_equal(a.status, -EBUSY);
	assert_non_null(strstr(a.e.msg, "loss of quorum"));
	silent->started = true;
	RIG_UNTIL(r, host_name(leader, CONTROL_NODE_REMOVE, other, true).status == 0);
	rig_done(r);
}

/* Without a quorum, the request to leave times out instead of hanging. */
static void test_leave_alone(void **state)
{
	struct rig *r = rig_three();
	struct asked a = {0};

	(void)state;
	host_cut(&r->hosts[0]);
	host_cut(&r->hosts[1]);
	manager_leave(r->hosts[2].manager, asked_done, &a);
	RIG_UNTIL(r, a.done);
	assert_int_equal(a.status, -ETIMEDOUT);
	/* A manager that shuts down while leaving still completes the request. */
	a = (struct asked){0};
	manager_leave(r->hosts[1].manager, asked_done, &a);
	host_close(&r->hosts[1]);
	assert_true(a.done);
	assert_true(a.status == -EAGAIN || a.status == -EINPROGRESS);
	rig_done(r);
}

/* A manager that joined but never started does not block the promotion of another. */
static void test_absent_manager(void **state)
{
	struct rig *r = rig_new();
	struct host *absent = host_new(r, 1);

	(void)state;
	assert_int_equal(host_join(absent, &r->hosts[0], r->manager_token), 0);
	RIG_UNTIL(r, store_count(manager_store(r->hosts[0].manager), KIND_NODE) == 2);
	RIG_RUN_MS(r, 300);
	(void)rig_manager(r, 2);
	assert_int_equal(voters_of(&r->hosts[0]), 2);
	assert_int_equal(create_anyhow(&r->hosts[2], "web", 0).status, 0);
	rig_done(r);
}

/* Requests a certificate for a worker, which is promoted `iterations` of the event loop later. */
static bool certify_during_promotion(unsigned iterations)
{
	struct rig *r = rig_new();
	struct host *m = &r->hosts[0], *h = rig_worker(r, 1);
	struct node_spec spec = {.role = ROLE_MANAGER};
	struct control_request promotion = {
		.op = CONTROL_NODE_UPDATE, .id = h->node, .node = &spec};
	auto_buf csr = BUF_INIT(LIMIT_PEM);
	const struct node *n;
	bool was_answered;

	RIG_UNTIL(r, h->connected);
	assert_int_equal(csr_new(h->key, &csr, NULL), 0);
	session_client_certify(h->session, &(struct session_cert_request){.csr = csr.p});
	while (iterations-- > 0)
		loop_step(&r->loop);
	was_answered = h->certificates;
	do
		promotion.version = store_node(manager_store(m->manager), h->node)->o.version.index;
	while (host_ask(m, &promotion).status < 0);
	RIG_UNTIL(r, h->certificates);
	assert_int_equal(h->certificate_status, 0);
	n = store_node(manager_store(m->manager), h->node);
	assert_int_equal(h->raft_id, n->manager ? n->manager->raft_id : 0);
	rig_done(r);
	return was_answered;
}

/* After a refusal, the node would become a manager only with its retry, five seconds later. */
static void test_a_promotion_does_not_fail_a_certificate_request(void **state)
{
	(void)state;
	for (unsigned iterations = 0; !certify_during_promotion(iterations); iterations++)
		assert_true(iterations < 1000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_manager_removed),
		TEST(test_absent_manager),
		TEST(test_leader_removed),
		TEST(test_managers_leave),
		TEST(test_new_managers_leave),
		TEST(test_leave_is_confirmed_by_the_last_leader),
		TEST(test_last_one_stays),
		TEST(test_majority_kept),
		TEST(test_leave_alone),
		TEST(test_a_silent_manager_counts_for_nothing),
		TEST(test_a_promotion_does_not_fail_a_certificate_request),
	};
	int failed;

	log_set_level(LOG_LEVEL_ERROR);
	failed = RUN_TESTS(tests);
	uv_library_shutdown();
	return failed;
}
