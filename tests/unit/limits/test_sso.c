/*
 * Tests of the time for which `login --sso` waits.
 */
#include "unit/limits/rig.h"

#include "base/limits/swarm/oidc.h"
#include "cli/ui/sso_callback.h"

static int waited_ms;

/* Nothing ever arrives. */
WRAP(poll);
int wrap_poll(struct pollfd *fds, nfds_t n, int timeout_ms)
{
	waited_ms += timeout_ms;
	advanced_ns += timeout_ms * NS_PER_MS;
	return 0;
}

static void an_abandoned_sign_in_times_out(void **state)
{
	struct sso_callback cb = {.listener = -1, .state = "state"};
	struct err e = ERR_INIT;

	clock_stop();
	assert_int_equal(sso_callback_wait(NULL, &cb, &e), -ETIMEDOUT);
	assert_int_equal(waited_ms, LIMIT_SSO_WAIT_MS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(an_abandoned_sign_in_times_out)};

	return RUN_TESTS(tests);
}
