/*
 * Tests of the limit on requests to external CAs, and of cancelling them.
 */
#include "unit/test.h"

#include "base/limits/swarm/ca.h"
#include "node/external_ca.h"
#include "node/swarm_impl.h"

static void posted(void *arg, int status, const struct buf *body, const struct err *e)
{
	assert_true(status < 0);
	++*(int *)arg;
}

/* The URL is malformed, so no request leaves the process. */
static void requests_are_limited(void **state)
{
	uv_loop_t loop;
	struct swarm s = {.config.loop = &loop, .state = {.key = (char *)"k", .cert = (char *)"c"}};
	const struct ca_transport t = external_ca_transport(&s);
	struct err e = ERR_INIT;
	int done = 0;

	assert_int_equal(uv_loop_init(&loop), 0);
	for (int i = 0; i < LIMIT_EXTERNAL_CA_REQUESTS; i++) {
		void *request = t.post(t.arg, "https://[", "root", "{}", posted, &done, &e);

		assert_non_null(request);
		if (i > 0)
			t.cancel(request);
	}
	assert_null(t.post(t.arg, "https://[", "root", "{}", posted, &done, &e));
	assert_int_equal(e.code, -EAGAIN);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(done, 1);
	assert_non_null(t.post(t.arg, "https://[", "root", "{}", posted, &done, &e));
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(requests_are_limited),
	};

	return RUN_TESTS(tests);
}
