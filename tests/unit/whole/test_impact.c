/*
 * Tests of the life cycle of predictions on a real manager.
 *
 * The manager runs a task whose image no registry has, so a prediction queries the managers for it.
 */
#include "unit/whole/rig.h"

#include "base/limits/swarm/impact.h"
#include "manager/impact/impact.h"
#include "manager/impact/prediction.h"
#include "manager/session/sharing.h"
#include "unit/wrap.h"

#define IMAGE "sha256:1111111111111111111111111111111111111111111111111111111111111111"

static struct rig *rig;
static struct host *host;
static unsigned finished, queries;
static uint64_t queried_ms, finished_ms; /* in simulated time */
static bool held;                        /* predictions do not get beyond their preparation */
static bool reached;                     /* the latest query had a manager */

WRAP(prediction_prepare);
bool wrap_prediction_prepare(struct prediction *p)
{
	if (!held)
		return real_prediction_prepare(p);
	clock_advance(1); /* the simulated time must pass, or the slice would never end */
	return true;
}

WRAP(sharing_originals_query);
void wrap_sharing_originals_query(struct originals_query *q, const struct strs *images)
{
	queries++;
	queried_ms = uv_now(&rig->loop);
	reached = q->sharing != NULL;
	real_sharing_originals_query(q, images);
}

static void on_finished(void *arg)
{
	finished++;
	finished_ms = uv_now(&rig->loop);
}

static struct impact *prediction_start(void)
{
	struct err e = ERR_INIT;
	struct impact *im;

	assert_ok(impact_start(host->manager, NULL, on_finished, NULL, &im, &e), &e);
	return im;
}

static int setup(void **state)
{
	struct service_spec spec;
	struct asked a;

	rig = rig_new();
	host = &rig->hosts[0];
	finished = queries = 0;
	(void)rig_worker(rig, 1);
	spec_of(&spec, "web", 1);
	str_set(&spec.task.container->image, IMAGE);
	a = host_ask(host,
		     &(struct control_request){.op = CONTROL_SERVICE_CREATE, .service = &spec});
	assert_ok(a.status, &a.e);
	table_done(&service_spec_table, &spec);
	RIG_UNTIL(rig, tasks_running(host, "web", NULL) == 1);
	return 0;
}

static int teardown(void **state)
{
	rig_done(rig);
	return 0;
}

static void test_a_prediction_beyond_the_limit_is_refused_until_one_is_freed(void **state)
{
	struct impact *running[LIMIT_IMPACTS], *refused;
	struct err e = ERR_INIT;

	for (unsigned i = 0; i < LIMIT_IMPACTS; i++)
		running[i] = prediction_start();
	assert_int_equal(impact_start(host->manager, NULL, on_finished, NULL, &refused, &e),
			 -EAGAIN);
	assert_non_null(strstr(e.msg, "already in progress"));
	impact_free(running[0]);
	running[0] = prediction_start();
	RIG_UNTIL(rig, finished >= LIMIT_IMPACTS);
	assert_int_equal(finished, LIMIT_IMPACTS);
	for (unsigned i = 0; i < LIMIT_IMPACTS; i++)
		impact_free(running[i]);
}

static void test_a_prediction_that_is_freed_during_its_query_never_finishes(void **state)
{
	struct impact *im = prediction_start();

	RIG_UNTIL(rig, queries == 1);
	assert_true(reached);
	impact_free(im);
	finished = 0; /* the test may have been paused for the whole wait */
	im = prediction_start();
	RIG_UNTIL(rig, queries == 2 && finished);
	assert_int_equal(finished, 1);
	impact_free(im);
}

/* The rig's agents never respond. */
static void test_a_prediction_waits_for_the_managers_images_until_the_limit(void **state)
{
	struct impact *im = prediction_start();

	RIG_UNTIL(rig, finished);
	assert_in_range(finished_ms - queried_ms, LIMIT_IMPACT_IMAGES_MS,
			2 * LIMIT_IMPACT_IMAGES_MS - 1);
	impact_free(im);
}

/* A manager closes on a demotion, and when its node leaves the swarm. */
static void test_predictions_outlive_their_manager(void **state)
{
	struct impact *querying = prediction_start(), *preparing;

	RIG_UNTIL(rig, queries == 1);
	held = true;
	preparing = prediction_start();
	host_close(host);
	held = false;
	RIG_UNTIL(rig, finished == 2);
	assert_int_equal(queries, 2);
	assert_false(reached);
	assert_int_equal(impact_report(preparing)->nodes.n, 2);
	assert_int_equal(impact_report(querying)->nodes.n, 2);
	impact_free(querying);
	impact_free(preparing);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_a_prediction_beyond_the_limit_is_refused_until_one_is_freed, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			test_a_prediction_that_is_freed_during_its_query_never_finishes, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			test_a_prediction_waits_for_the_managers_images_until_the_limit, setup,
			teardown),
		cmocka_unit_test_setup_teardown(test_predictions_outlive_their_manager, setup,
						teardown),
	};
	int failed = RUN_TESTS(tests);

	uv_library_shutdown(); /* OpenSSL frees a thread's state only when the thread exits */
	return failed;
}
