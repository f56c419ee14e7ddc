/*
 * A build ends even if the daemon never ends its progress. The test plays the daemon.
 */
#include "unit/test.h"

#include <sys/socket.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/grpc/grpc.h"
#include "base/http/http_client_dial.h"
#include "base/limits/build/client.h"
#include "cli/build/solve.h"
#include "cli/endpoint.h"

static struct grpc_conn *control;
static pthread_t acceptor;
static int status_result;
static int fds[2][2]; /* the connections to /grpc and /session */

static int solve(struct grpc_call *call, void *arg, struct err *e)
{
	return grpc_receive(call, NULL, NULL, e) < 0 ? e->code : grpc_send(call, NULL, NULL, e);
}

static int status(struct grpc_call *call, void *arg, struct err *e)
{
	status_result = cancel_wait(grpc_call_cancelled(call), 20 * LIMIT_CLIENT_STATUS_MS, e);
	return status_result;
}

static void *control_accept(void *arg)
{
	static const struct grpc_method methods[] = {{BK_SOLVE, solve}, {BK_STATUS, status}, {0}};
	char head[4096];

	for (size_t n = 0; n < 4 || memcmp(head + n - 4, "\r\n\r\n", 4) != 0; n++)
		if (read(fds[0][0], head + n, 1) != 1)
			return NULL;
	(void)grpc_serve(fds[0][0], NULL, methods, NULL, &control, NULL);
	return NULL;
}

static int dial(const char *url, struct err *e)
{
	static size_t n;

	return fds[n++][1];
}

static void test_the_wait_for_progress_is_limited(void **state)
{
	static const char upgraded[] = "HTTP/1.1 101 Switching Protocols\r\n\r\n";
	char url[] = "test";
	struct cli_endpoint endpoint = {.url = url};
	struct cli c = {
		.endpoint = &endpoint, .http = http_client_new_dialing(url, dial), .err = stderr};
	struct build_spec spec = {.context = xstrdup(TEST_DIR),
				  .dockerfile_text = xstrdup("FROM scratch")};
	uint64_t start_ms = clock_mono_ms();

	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds[i]), 0);
		assert_int_equal(file_write_fd(fds[i][0], upgraded, strlen(upgraded)), 0);
	}
	assert_int_equal(pthread_create(&acceptor, NULL, control_accept, NULL), 0);
	assert_int_equal(build_specs_run(&c, &spec, 1, DISPLAY_QUIET), 0);
	assert_true(clock_mono_ms() - start_ms >= LIMIT_CLIENT_STATUS_MS);
	assert_int_equal(pthread_join(acceptor, NULL), 0);
	grpc_conn_free(control);
	assert_int_equal(status_result, -ECANCELED);
	close(fds[1][0]);
	table_done(&build_spec_table, &spec);
	http_client_free(c.http);
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(test_the_wait_for_progress_is_limited)};

	return RUN_TESTS(tests);
}
