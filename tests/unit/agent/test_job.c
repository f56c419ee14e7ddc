/*
 * Tests of agent/engine/job.h.
 *
 * In every mode a job runs off the event loop and calls back on it. Long jobs are queued.
 */
#include "unit/test.h"

#include "agent/engine/job.h"
#include "base/limits/image.h"
#include "base/mem.h"

static uv_loop_t loop;
static pthread_t loop_thread;
static struct job_queue queue;
static unsigned n_done;

static void run(struct job *j)
{
	j->status = pthread_equal(pthread_self(), loop_thread) ? -EINVAL : 1;
}

static void done(struct job *j)
{
	assert_true(pthread_equal(pthread_self(), loop_thread));
	assert_int_equal(j->status, 1);
	assert_true(queue.running <= LIMIT_LONG_JOBS);
	n_done++;
	free(j);
}

static void start(enum job_run_mode mode, void (*then)(struct job *j))
{
	struct job *j = xmalloc(sizeof *j);

	*j = (struct job){.mode = mode, .queue = &queue, .run = run, .done = then};
	job_start(&loop, j);
}

static void finish(unsigned jobs)
{
	assert_int_equal(n_done, 0);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(n_done, jobs);
	assert_int_equal(queue.running, 0);
	n_done = 0;
}

static void long_jobs_do_not_hold_up_others(void **state)
{
	for (unsigned i = 0; i < LIMIT_LONG_JOBS + 3; i++)
		start(JOB_LONG, done);
	start(JOB_POOL, done);
	start(JOB_THREAD, done);
	assert_int_equal(queue.running, LIMIT_LONG_JOBS);
	assert_ptr_equal(queue.first->next->next, queue.last);
	finish(LIMIT_LONG_JOBS + 5);
}

static void restart_in_next_mode(struct job *j)
{
	j->mode++;
	j->status = 0;
	if (j->mode == JOB_THREAD)
		j->done = done;
	job_start(&loop, j);
}

static void a_job_can_be_restarted_in_another_mode(void **state)
{
	start(JOB_POOL, restart_in_next_mode);
	finish(1);
}

static int setup(void **state)
{
	loop_thread = pthread_self();
	return uv_loop_init(&loop);
}

static int teardown(void **state)
{
	return uv_loop_close(&loop);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(long_jobs_do_not_hold_up_others),
		TEST(a_job_can_be_restarted_in_another_mode),
	};

	return RUN_TESTS_WITH(tests, setup, teardown);
}
