/*
 * When the standby reports a lapsed lease, and when it may install its copy, on a stopped clock.
 */
#include "unit/test.h"
#include "unit/wrap.h"

#include "agent/mover/lease.h"
#include "agent/mover/mover_impl.h"
#include "base/limits/swarm/volumes.h"

#define SAFE_MS (LIMIT_WRITER_LEASE_MS + LIMIT_WRITER_MARGIN_MS)

static uv_loop_t loop;
static struct mover_state mover_state;
static struct mover mover = {.state = &mover_state};
static struct engine engine = {.config.loop = &loop, .mover = &mover};
static struct activity granter;
static const struct activity installer = {.engine = &engine, .order.lease = (char *)"lease"};
static const struct stream_ops *ops;
static uint64_t now_ms;
static unsigned grants;
static bool saved;

WRAP(clock_gettime);
int wrap_clock_gettime(clockid_t id, struct timespec *t)
{
	if (id != CLOCK_BOOTTIME)
		return real_clock_gettime(id, t);
	*t = (struct timespec){(time_t)(now_ms / 1000), (long)(now_ms % 1000) * 1000000};
	return 0;
}

STUB(activity_report, void, (struct activity * x), 0);
STUB(activity_save, void, (struct activity * x), saved = false);
STUB(activity_is_saved, bool, (const struct activity *x), saved);
STUB(activity_save_error, const struct err *, (const struct activity *x), NULL);
STUB(activity_end, void, (struct activity * x, int status, const struct err *e), 0);
STUB(stream_start, void, (struct stream * s, const struct stream_ops *o, void *data), ops = o);
STUB(stream_send_copy, int, (struct stream * s, uint16_t type, const void *p, size_t n),
     !(grants += type == LEASE_FRAME_GRANT));

static void granter_stop(void)
{
	lease_grant_action.stop(&granter);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
}

/* Interrupts the granter, which must not lose what it knows. */
static bool has_lapsed_after(uint64_t ms)
{
	granter_stop();
	now_ms += ms;
	lease_grant_action.start(&granter);
	return granter.result.lapsed;
}

static void receive(uint16_t type)
{
	ops->recv(NULL, &(struct frame_view){.type = type}, granter.state);
}

static void request(void)
{
	lease_grant_action.accept(&granter, NULL, NULL);
	receive(LEASE_FRAME_REQUEST);
}

static void a_new_daemon_assumes_a_grant_at_its_start(void **state)
{
	assert_int_equal(lease_remaining_ms(&installer), SAFE_MS);
	assert_false(has_lapsed_after(SAFE_MS));
	assert_int_equal(lease_remaining_ms(&installer), 0);
	assert_false(has_lapsed_after(LIMIT_WRITER_BOOT_MS - SAFE_MS - 1));
	assert_true(has_lapsed_after(1));
	assert_int_not_equal(granter.result.outcome, ORDER_RUNNING);
}

static void a_lease_lapses_after_its_latest_grant_until_the_next(void **state)
{
	now_ms += LIMIT_WRITER_BOOT_MS;
	request();
	assert_int_equal(grants, 1);
	assert_false(has_lapsed_after(SAFE_MS - 1));
	assert_int_equal(lease_remaining_ms(&installer), 1);
	assert_true(has_lapsed_after(1));
	assert_int_equal(lease_remaining_ms(&installer), 0);
	request();
	assert_false(granter.result.lapsed);
	assert_int_equal(lease_remaining_ms(&installer), SAFE_MS);
	assert_true(has_lapsed_after(LIMIT_WRITER_BOOT_MS));
	assert_int_equal(mover_state.granted_ms.n, 0);
}

static void an_announced_shutdown_is_stored_before_the_next_grant(void **state)
{
	request();
	receive(LEASE_FRAME_SHUTDOWN);
	receive(LEASE_FRAME_REQUEST);
	assert_int_equal(grants, 1);
	saved = true;
	(void)uv_run(&loop, UV_RUN_ONCE);
	assert_int_equal(grants, 2);
	request(); /* of a holder that has lost its file */
	assert_int_equal(grants, 2);
	assert_false(has_lapsed_after(LIMIT_WRITER_BOOT_MS));
}

static void a_returned_lease_lapses_at_once_and_is_never_granted_again(void **state)
{
	request();
	receive(LEASE_FRAME_SHUTDOWN);
	receive(LEASE_FRAME_RETURN);
	saved = true;
	receive(LEASE_FRAME_REQUEST);
	request();
	assert_int_equal(grants, 1);
	assert_true(granter.result.lapsed);
	assert_int_equal(lease_remaining_ms(&installer), 0);
}

static void a_lease_never_lapses_after_the_standby_has_shut_down(void **state)
{
	lease_grant_shutdown(&granter);
	assert_false(saved);
	request();
	assert_int_equal(grants, 0);
	assert_false(has_lapsed_after(LIMIT_WRITER_BOOT_MS));
}

static int setup(void **state)
{
	mover_state = (struct mover_state){.opened_ms = now_ms += 1000};
	grants = 0;
	saved = true;
	granter = (struct activity){.engine = &engine, .order.id = (char *)"lease"};
	assert_int_equal(uv_loop_init(&loop), 0);
	lease_grant_action.start(&granter);
	return 0;
}

static int teardown(void **state)
{
	granter_stop();
	LIST_EACH (grant, &mover_state.granted_ms)
		free(grant->key);
	free(mover_state.granted_ms.v);
	return uv_loop_close(&loop);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_new_daemon_assumes_a_grant_at_its_start, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_lease_lapses_after_its_latest_grant_until_the_next, setup, teardown),
		cmocka_unit_test_setup_teardown(
			an_announced_shutdown_is_stored_before_the_next_grant, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_returned_lease_lapses_at_once_and_is_never_granted_again, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_lease_never_lapses_after_the_standby_has_shut_down, setup, teardown),
	};

	return RUN_TESTS(tests);
}
