/*
 * Tests the control connection and sessions against a fake builder, with calls in every order.
 *
 * A fake build does what its target says: "fail", "wait" until it is cancelled, "flood" its log, or
 * use the "session".
 */
#include "unit/test.h"

#include <stdatomic.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/limits/build/buildkit.h"
#include "builder/builder.h"
#include "builder/buildkit/buildkit.h"
#include "builder/buildkit/event.h"
#include "model/buildkit/control.h"
#include "model/buildkit/gateway.h"
#include "model/buildkit/session.h"

#define FLOOD_BYTES (64 * LIMIT_BUILDKIT_STATUS)
#define DEADLINE_MS 60000

/* ---- The fake builder ---- */

struct build {
	struct build_options options;
	char *target;
};

static struct cancel stopping, building, may_flood, build_freed;
static atomic_size_t flooded;
static struct build_image image = {.platform = (char *)"linux/amd64"};

int build_new(struct builder *builder, const struct build_options *options, struct build **ret,
	      struct err *e)
{
	*ret = xmemdup(&(struct build){*options, xstrdup(str_or_empty(options->request->target))},
		       sizeof **ret);
	return 0;
}

void build_free(struct build *b)
{
	if (!b)
		return;
	free(b->target);
	free(b);
	cancel_signal(&build_freed);
}

/* Fails with a message that shows what the session gave. */
static int session_use(const struct build_client *c, struct err *e)
{
	struct registry_login login = {0};
	struct bytes secret = {0};
	int no_secret = c->ops->secret(c, "absent", NULL, &secret, e);
	int no_agent = c->ops->ssh_check(c, "default", NULL, e);

	(void)c->ops->secret(c, "token", NULL, &secret, e);
	(void)c->ops->login(c, "docker.io", NULL, &login, e);
	(void)err_set(e, -EIO, "%s %d %d %.*s %s", c->shared_key, no_secret == -ENOENT,
		      no_agent == -ENOENT, (int)secret.n, secret.p, login.identity_token);
	table_done(&bk_secret_table, &(struct bk_secret){secret});
	table_done(&registry_login_table, &login);
	return e->code;
}

int build_solve(struct build *b, const struct build_result **ret, struct err *e)
{
	static const struct build_result result = {.images = {&image, 1}};
	static const char line[4096];
	const struct build_vertex v = {.id = 1, .name = (char *)"caf\xe9", .started_ns = 1};
	const struct build_sink *sink = &b->options.sink;

	sink->vertex(sink->arg, &v);
	cancel_signal(&building);
	*ret = &result;
	if (strcmp(b->target, "fail") == 0)
		return err_set(e, -EIO, "exit code: 2");
	if (strcmp(b->target, "wait") == 0)
		return cancel_wait(b->options.cancel, DEADLINE_MS, e);
	if (strcmp(b->target, "session") == 0)
		return session_use(b->options.client, e);
	if (strcmp(b->target, "flood") == 0 && cancel_wait(&may_flood, DEADLINE_MS, NULL) < 0)
		for (flooded = 0; flooded < FLOOD_BYTES; flooded += sizeof line)
			sink->log(sink->arg, &v, BUILD_STDOUT, line, sizeof line);
	return cancel_check(b->options.cancel, e);
}

int build_export(struct build *b, const struct build_exports *exports, struct strmap *ret,
		 struct err *e)
{
	strmap_set(ret, "exported", "yes");
	return 0;
}

struct build_failure build_failure(const struct build *b)
{
	return (struct build_failure){"Dockerfile", "FROM a\nRUN b\n", {2, 2}, 2};
}

int export_check(const struct build_exports *exports, struct err *e)
{
	return 0;
}

/* These tests do not reach the rest of the builder. */

struct build_cache *builder_cache(struct builder *builder)
{
	abort();
}

const struct build_host *builder_host(struct builder *builder)
{
	abort();
}

void builder_platforms(struct strs *ret)
{
	abort();
}

/* ---- The client ---- */

static struct grpc_conn *conn;
static pthread_t server;
static struct err e;

static void *control_main(void *fd)
{
	(void)buildkit_serve(NULL, NULL, (int)(intptr_t)fd, NULL, &stopping, NULL);
	return NULL;
}

static void *session_main(void *fd)
{
	(void)buildkit_serve_session("s1", "key", (int)(intptr_t)fd, NULL, &stopping, NULL);
	return NULL;
}

/* Starts the daemon's side of a connection, and returns the client's socket. */
static int connect_to(void *(*serve)(void *fd), pthread_t *ret)
{
	int pair[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair), 0);
	assert_int_equal(pthread_create(ret, NULL, serve, (void *)(intptr_t)pair[0]), 0);
	return pair[1];
}

static struct cancel *const flags[] = {&stopping, &building, &may_flood, &build_freed};

static int setup(void **state)
{
	for (size_t i = 0; i < ARRAY_LEN(flags); i++)
		cancel_init(flags[i]);
	return grpc_connect(connect_to(control_main, &server), NULL, &conn, &e);
}

static int teardown(void **state)
{
	grpc_conn_free(conn);
	(void)pthread_join(server, NULL);
	for (size_t i = 0; i < ARRAY_LEN(flags); i++)
		cancel_done(flags[i]);
	return 0;
}

static void await(struct cancel *event)
{
	assert_int_equal(event_wait(event, NULL, DEADLINE_MS, NULL), 0);
}

/* Starts a call that belongs to the build `ref`, and sends its request. */
static struct grpc_call *start(const char *path, const char *ref, const struct table *t,
			       const void *request)
{
	const char *metadata[] = {BK_BUILD_ID, ref};
	struct grpc_call *call;

	assert_ok(
		grpc_call_start(conn, path, &(struct strs){(char **)metadata, 2}, NULL, &call, &e),
		&e);
	assert_ok(grpc_send(call, t, request, &e), &e);
	grpc_close_send(call);
	return call;
}

/* Starts Control.Solve, in gateway mode if `target` is NULL. */
static struct grpc_call *solve_start(const char *ref, const char *target, const char *session)
{
	struct strmap_entry attr = {(char *)"target", (char *)target};

	return start(BK_SOLVE, ref, &bk_solve_request_table,
		     &(struct bk_solve_request){.ref = (char *)ref,
						.session = (char *)session,
						.frontend = target ? (char *)BK_FRONTEND_DOCKERFILE
								   : NULL,
						.frontend_attrs = {&attr, target ? 1 : 0}});
}

static struct grpc_call *status_start(const char *ref)
{
	return start(BK_STATUS, ref, &bk_status_request_table,
		     &(struct bk_status_request){(char *)ref});
}

static struct grpc_call *gateway_start(const char *ref, const char *target)
{
	struct strmap_entry attr = {(char *)"target", (char *)target};

	return start(BK_GATEWAY_SOLVE, ref, &bk_gateway_request_table,
		     &(struct bk_gateway_request){.frontend = (char *)BK_FRONTEND_DOCKERFILE,
						  .frontend_attrs = {&attr, 1}});
}

/* Waits for the call's status, and frees it. */
static int finish(struct grpc_call *call)
{
	int rc = grpc_call_finish(call, &e);

	grpc_call_free(call);
	return rc;
}

static void assert_fails(struct grpc_call *call, const char *text)
{
	assert_true(finish(call) < 0);
	if (!strstr(e.msg, text))
		fail_msg("\"%s\" lacks \"%s\"", e.msg, text);
}

static void assert_exported(struct grpc_call *solve)
{
	struct bk_solve_response response = {0};

	assert_int_equal(grpc_receive(solve, &bk_solve_response_table, &response, &e), 1);
	assert_non_null(strmap_get(&response.exporter_response, "exported"));
	table_done(&bk_solve_response_table, &response);
	assert_ok(finish(solve), &e);
}

/* ---- Tests ---- */

static void progress_waits_for_a_late_status_call(void **state)
{
	struct bk_status status = {0};
	struct grpc_call *call;

	assert_exported(solve_start("b", "", NULL));
	call = status_start("b");
	assert_int_equal(grpc_receive(call, &bk_status_table, &status, &e), 1);
	assert_string_equal(status.vertices.v[0].name, "caf\xef\xbf\xbd");
	assert_true(digest_valid(status.vertices.v[0].digest));
	table_done(&bk_status_table, &status);
	assert_ok(finish(call), &e);
	assert_fails(solve_start("b", "", NULL), "already exists");
}

static void gateway_calls_may_precede_solve(void **state)
{
	struct grpc_call *gateway = gateway_start("b", ""), *solve = solve_start("b", NULL, NULL);
	struct bk_gateway_response response = {0};

	assert_int_equal(grpc_receive(gateway, &bk_gateway_response_table, &response, &e), 1);
	assert_ok(finish(gateway), &e);
	assert_fails(gateway_start("b", ""), "only one gateway request");
	assert_ok(finish(start(BK_GATEWAY_RETURN, "b", &bk_return_table,
			       &(struct bk_return){.result = response.result})),
		  &e);
	table_done(&bk_gateway_response_table, &response);
	assert_exported(solve);
}

static void an_empty_build_succeeds(void **state)
{
	struct grpc_call *status = status_start("b"), *solve = solve_start("b", NULL, NULL);

	assert_ok(finish(start(BK_GATEWAY_RETURN, "b", NULL, NULL)), &e);
	assert_ok(finish(solve), &e);
	assert_ok(finish(status), &e);
}

static void a_failure_has_its_source_lines(void **state)
{
	struct grpc_call *solve = solve_start("b", NULL, NULL);
	struct bk_error theirs = {.message = (char *)"the client's version"};

	assert_fails(gateway_start("b", "fail"), "exit code: 2");
	assert_ok(finish(start(BK_GATEWAY_RETURN, "b", &bk_return_table,
			       &(struct bk_return){.error = &theirs})),
		  &e);
	assert_true(grpc_call_finish(solve, &e) < 0);
	assert_non_null(grpc_metadata(solve, "grpc-status-details-bin"));
	assert_fails(solve, "exit code: 2");
}

static void raw_llb_and_policies_are_refused(void **state)
{
	struct bk_definition empty = {0};
	struct bk_op op = {0};

	assert_fails(start(BK_SOLVE, "a", &bk_solve_request_table,
			   &(struct bk_solve_request){
				   .ref = (char *)"a",
				   .definition = &(struct bk_definition){.ops = {&op, 1}}}),
		     "raw LLB");
	assert_fails(
		start(BK_SOLVE, "empty", &bk_solve_request_table,
		      &(struct bk_solve_request){.ref = (char *)"empty", .definition = &empty}),
		"raw LLB");
	assert_fails(start(BK_SOLVE, "b", &bk_solve_request_table,
			   &(struct bk_solve_request){.ref = (char *)"b",
						      .source_policy = {(uint8_t *)"\x08\x01", 2}}),
		     "source policies");
	assert_fails(gateway_start("b", ""), "source policies");
}

static void resetting_solve_cancels_the_build(void **state)
{
	struct grpc_call *solve = solve_start("b", NULL, NULL),
			 *gateway = gateway_start("b", "wait");

	await(&building);
	grpc_call_free(solve);
	assert_fails(gateway, "context canceled");
	assert_ok(finish(status_start("b")), &e);
}

static void a_vanished_client_cancels_the_build(void **state)
{
	auto_grpc_call *solve = solve_start("b", "wait", NULL);

	assert_non_null(solve);
	await(&building);
	grpc_conn_shutdown(conn);
	await(&build_freed);
}

static void a_stopping_daemon_says_so(void **state)
{
	struct grpc_call *solve = solve_start("b", "wait", NULL);
	uint64_t stopped_ms;

	await(&building);
	stopped_ms = clock_mono_ms();
	cancel_signal(&stopping);
	assert_fails(solve, "shutting down");
	await(grpc_conn_closed(conn));
	assert_true(clock_mono_ms() - stopped_ms >= LIMIT_BUILDKIT_STOP_MS);
}

/* Starts a flood once Status is reading. Returns that call, after the build has begun to wait. */
static struct grpc_call *flood_start(struct grpc_call **ret_solve)
{
	struct grpc_call *status = status_start("b");

	*ret_solve = solve_start("b", "flood", NULL);
	assert_int_equal(grpc_receive(status, NULL, NULL, &e), 1);
	cancel_signal(&may_flood);
	assert_int_equal(event_wait(&build_freed, NULL, 200, NULL), -ETIMEDOUT);
	assert_true(flooded < FLOOD_BYTES / 2);
	return status;
}

static void a_slow_client_loses_no_output(void **state)
{
	struct grpc_call *solve, *call = flood_start(&solve);
	struct bk_status status = {0};
	size_t received = 0;

	assert_fails(status_start("b"), "already reading");
	while (grpc_receive(call, &bk_status_table, &status, &e) == 1) {
		LIST_EACH (log, &status.logs)
			received += log->data.n;
		table_done(&bk_status_table, &status);
	}
	assert_int_equal(received, FLOOD_BYTES);
	assert_ok(finish(call), &e);
	assert_exported(solve);
}

static void a_waiting_build_can_be_cancelled(void **state)
{
	struct grpc_call *solve;
	auto_grpc_call *status = flood_start(&solve);

	assert_non_null(status);
	grpc_call_free(solve);
	await(&build_freed);
}

static void a_build_continues_without_a_reader(void **state)
{
	struct grpc_call *solve;

	grpc_call_free(flood_start(&solve));
	assert_exported(solve);
}

static void unfinished_builds_are_limited(void **state)
{
	struct grpc_call *solves[LIMIT_BUILDKIT_SOLVES];

	for (size_t i = 0; i < ARRAY_LEN(solves); i++) {
		auto_free char *ref = xasprintf("%zu", i);

		solves[i] = solve_start(ref, NULL, NULL);
		assert_ok(finish(gateway_start(ref, "")), &e);
	}
	assert_fails(solve_start("more", "", NULL), "too many builds");
	(void)finish(start(BK_GATEWAY_RETURN, "0", NULL, NULL));
	assert_fails(solves[0], "change the result");
	assert_exported(solve_start("more", "", NULL));
	for (size_t i = 1; i < ARRAY_LEN(solves); i++)
		grpc_call_free(solves[i]);
}

static void a_reference_is_limited(void **state)
{
	auto_free char *ref = xasprintf("%0*d", LIMIT_BUILDKIT_REF + 1, 0);

	assert_fails(solve_start(ref, "", NULL), "reference is longer");
	assert_exported(solve_start(ref + 1, "", NULL));
}

static void missing_builds_and_sessions_time_out(void **state)
{
	uint64_t started_ms = clock_mono_ms();
	struct grpc_call *status = status_start("none"), *solve = solve_start("b", "", "none");

	assert_fails(status, "no such build");
	assert_fails(solve, "POST /session");
	assert_true(clock_mono_ms() - started_ms >= LIMIT_BUILDKIT_PAIR_MS);
}

static int on_secret(struct grpc_call *call, void *arg, struct err *error)
{
	struct bk_name request = {0};
	bool found = grpc_receive(call, &bk_name_table, &request, error) == 1 &&
		     strcmp(request.name, "token") == 0;

	table_done(&bk_name_table, &request);
	if (found)
		return grpc_send(call, &bk_secret_table,
				 &(struct bk_secret){{(uint8_t *)"hush", 4}}, error);
	grpc_fail_with(call, GRPC_NOT_FOUND, NULL);
	return err_set(error, -ENOENT, "not found");
}

/* Answers with the host as the identity token. */
static int on_credentials(struct grpc_call *call, void *arg, struct err *error)
{
	struct bk_name request = {0};
	int rc = grpc_receive(call, &bk_name_table, &request, error);

	if (rc == 1)
		rc = grpc_send(call, &bk_credentials_table,
			       &(struct bk_credentials){.secret = request.name}, error);
	table_done(&bk_name_table, &request);
	return rc;
}

static void a_session_may_follow_its_build(void **state)
{
	static const struct grpc_method methods[] = {
		{BK_GET_SECRET, on_secret}, {BK_CREDENTIALS, on_credentials}, {NULL, NULL}};
	struct grpc_call *solve = solve_start("b", "session", "s1");
	struct grpc_conn *session;
	pthread_t thread;

	assert_ok(grpc_serve(connect_to(session_main, &thread), NULL, methods, NULL, &session, &e),
		  &e);
	assert_fails(solve, "key 1 1 hush registry-1.docker.io");
	assert_int_equal(buildkit_serve_session("s1", NULL, -1, NULL, NULL, &e), -EEXIST);
	grpc_conn_free(session);
	(void)pthread_join(thread, NULL);
}

#define CASE(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(progress_waits_for_a_late_status_call),
		CASE(gateway_calls_may_precede_solve),
		CASE(an_empty_build_succeeds),
		CASE(a_failure_has_its_source_lines),
		CASE(raw_llb_and_policies_are_refused),
		CASE(resetting_solve_cancels_the_build),
		CASE(a_vanished_client_cancels_the_build),
		CASE(a_stopping_daemon_says_so),
		CASE(a_slow_client_loses_no_output),
		CASE(a_waiting_build_can_be_cancelled),
		CASE(a_build_continues_without_a_reader),
		CASE(unfinished_builds_are_limited),
		CASE(a_reference_is_limited),
		CASE(missing_builds_and_sessions_time_out),
		CASE(a_session_may_follow_its_build),
	};

	return RUN_TESTS(tests);
}
