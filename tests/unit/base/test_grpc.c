/*
 * gRPC between a client and a server on a socket pair.
 */
#include "unit/test.h"

#include <stdatomic.h>
#include <sys/socket.h>

#include "base/grpc/grpc.h"
#include "base/limits/grpc.h"
#include "unit/memory_scan.h"

#define WAIT_MS 30000
#define CHUNK (32u << 10)
#define FLOOD_CHUNKS 512

struct note {
	char *text;
};
static const struct field note_fields[] = {FIELD_STR(struct note, 1, text, NULL, FIELD_SECRET)};
static TABLE_DEFINE(note, note_fields);

static struct {
	struct grpc_conn *server, *client;
	struct cancel release, saw_cancel;
	atomic_uint started, sent, refused;
} rig;

static struct err e;

static int echo(struct grpc_call *call, void *arg, struct err *err)
{
	const uint8_t *p;
	size_t n;
	int rc;

	(void)arg;
	while ((rc = grpc_receive_raw(call, &p, &n, err)) > 0)
		if ((rc = grpc_send_raw(call, p, n, err)) < 0)
			break;
	return rc;
}

static int flood(struct grpc_call *call, void *arg, struct err *err)
{
	static const char chunk[CHUNK];
	int rc = 0;

	(void)arg;
	for (; rc == 0 && rig.sent < FLOOD_CHUNKS; rig.sent++)
		rc = grpc_send_raw(call, chunk, sizeof chunk, err);
	return rc;
}

static int refuse(struct grpc_call *call, void *arg, struct err *err)
{
	auto_buf details = BUF_INIT(LIMIT_GRPC_MESSAGE);
	size_t n = strtoul(grpc_metadata(call, "details"), NULL, 10);

	(void)arg;
	while (details.len < n)
		(void)buf_addc(&details, (char)(details.len * 7));
	grpc_fail_with(call, GRPC_NOT_FOUND, &details);
	return err_set(err, -EINVAL, " 100%% wrong\n\xc3\xa4 ");
}

static int count_values(struct grpc_call *call, void *arg, struct err *err)
{
	struct strs values = {0};
	auto_free char *text = NULL;

	(void)arg;
	grpc_metadata_all(call, "key", &values);
	text = xasprintf("%zu %s", values.n, values.v[values.n - 1]);
	strs_done(&values);
	return grpc_send(call, &note_table, &(struct note){text}, err);
}

static int hang(struct grpc_call *call, void *arg, struct err *err)
{
	(void)arg;
	rig.started++;
	if (cancel_wait(grpc_call_cancelled(call), WAIT_MS, err) < 0)
		cancel_signal(&rig.saw_cancel);
	return 0;
}

/* Outlives its stream. */
static int linger(struct grpc_call *call, void *arg, struct err *err)
{
	(void)call;
	(void)arg;
	rig.started++;
	return cancel_wait(&rig.release, WAIT_MS, err);
}

/* Keeps one message until it is released. */
static int hold(struct grpc_call *call, void *arg, struct err *err)
{
	(void)arg;
	rig.refused += grpc_receive(call, NULL, NULL, err) == -ENOBUFS;
	rig.started++;
	(void)cancel_wait(&rig.release, 10 * WAIT_MS, NULL);
	return 0;
}

static const struct grpc_method methods[] = {
	{"/t/Echo", echo}, {"/t/Flood", flood},   {"/t/Refuse", refuse}, {"/t/Count", count_values},
	{"/t/Hang", hang}, {"/t/Linger", linger}, {"/t/Hold", hold},     {0},
};

static void rig_connect(void)
{
	int fds[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
	assert_ok(grpc_serve(fds[0], NULL, methods, NULL, &rig.server, &e), &e);
	assert_ok(grpc_connect(fds[1], NULL, &rig.client, &e), &e);
}

static int setup(void **state)
{
	(void)state;
	rig.started = rig.sent = rig.refused = 0;
	cancel_init(&rig.release);
	cancel_init(&rig.saw_cancel);
	rig_connect();
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cancel_signal(&rig.release);
	grpc_conn_free(rig.client);
	grpc_conn_free(rig.server);
	cancel_done(&rig.release);
	cancel_done(&rig.saw_cancel);
	return 0;
}

static struct grpc_call *start_with(const char *path, const struct strs *metadata)
{
	struct grpc_call *call = NULL;

	assert_ok(grpc_call_start(rig.client, path, metadata, NULL, &call, &e), &e);
	return call;
}

static struct grpc_call *start(const char *path)
{
	return start_with(path, NULL);
}

static void wait_for(atomic_uint *counter, unsigned value)
{
	for (int ms = 0; *counter < value; ms++) {
		assert_true(ms < WAIT_MS);
		usleep(1000);
	}
}

static void assert_echoes(const char *text)
{
	struct note request = {xstrdup(text)};
	auto_grpc_call *call = start("/t/Echo");
	struct note response = {0};

	assert_ok(grpc_exchange(call, &note_table, &request, &note_table, &response, &e), &e);
	assert_string_equal(response.text, text);
	table_done(&note_table, &request);
	table_done(&note_table, &response);
}

static void test_messages_of_every_size(void **state)
{
	const size_t sizes[] = {0, 1, 16379, 16380, LIMIT_GRPC_CALL_WINDOW, LIMIT_GRPC_MESSAGE, 3};
	auto_free uint8_t *data = xmalloc(LIMIT_GRPC_MESSAGE + 1);
	auto_grpc_call *call = start("/t/Echo");
	const uint8_t *p;
	size_t n;

	(void)state;
	for (size_t i = 0; i < LIMIT_GRPC_MESSAGE; i++)
		data[i] = (uint8_t)(i % 251);
	assert_int_equal(grpc_send_raw(call, data, LIMIT_GRPC_MESSAGE + 1, &e), -EMSGSIZE);
	for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
		assert_ok(grpc_send_raw(call, data, sizes[i], &e), &e);
		assert_int_equal(grpc_receive_raw(call, &p, &n, &e), 1);
		assert_int_equal(n, sizes[i]);
		assert_int_equal(memcmp(p, data, n), 0);
	}
	assert_ok(grpc_call_finish(call, &e), &e);
	assert_int_equal(grpc_send_raw(call, data, 1, &e), -EPIPE);
}

static void test_status_and_details(void **state)
{
	char key[] = "details",
	     sizes[][8] = {"48384",
			   "48385"}; /* the largest that fits LIMIT_GRPC_DETAILS, and more */

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
		auto_grpc_call *call =
			start_with("/t/Refuse", &(struct strs){(char *[]){key, sizes[i]}, 2});
		auto_free char *message = NULL;

		assert_int_equal(grpc_exchange(call, NULL, NULL, NULL, NULL, &e), -ENOENT);
		assert_string_equal(e.msg, " 100% wrong\n\xc3\xa4 ");
		message = grpc_status_message(call);
		assert_string_equal(message, e.msg);
		assert_int_equal(
			strlen(str_or_empty(grpc_metadata(call, "grpc-status-details-bin"))),
			i == 0 ? LIMIT_GRPC_DETAILS : 0);
	}
}

static void test_unknown_method(void **state)
{
	auto_grpc_call *call = start("/t/Missing");

	(void)state;
	assert_int_equal(grpc_call_finish(call, &e), -ENOSYS);
	assert_string_equal(e.msg, "unknown method /t/Missing");
}

static void test_metadata_up_to_the_limit(void **state)
{
	struct strs metadata = {0};
	struct note response = {0};
	struct grpc_call *call;

	(void)state;
	for (unsigned i = 0; i < 10000; i++) {
		auto_free char *value = xasprintf("%060u", i * 2654435761u);

		strs_add(&metadata, "key");
		strs_add(&metadata, i < 9999 ? value : "last");
	}
	call = start_with("/t/Count", &metadata);
	assert_ok(grpc_exchange(call, NULL, NULL, &note_table, &response, &e), &e);
	assert_string_equal(response.text, "10000 last");
	grpc_call_free(call);
	while (metadata.n / 2 * 32 < LIMIT_GRPC_METADATA) /* each pair counts 32 bytes more */
		strs_add(&metadata, "key");
	assert_int_equal(grpc_call_start(rig.client, "/t/Count", &metadata, NULL, &call, &e),
			 -EMSGSIZE);
	table_done(&note_table, &response);
	strs_done(&metadata);
}

static void test_slow_reader_blocks_only_its_sender(void **state)
{
	auto_grpc_call *call = start("/t/Flood");
	unsigned received = 0;

	(void)state;
	wait_for(&rig.sent, LIMIT_GRPC_CALL_WINDOW / CHUNK);
	for (int i = 0; i < 20; i++)
		assert_echoes("still served");
	assert_true(rig.sent <= (LIMIT_GRPC_CALL_WINDOW + LIMIT_GRPC_SEND_QUEUE) / CHUNK + 1);
	while (grpc_receive(call, NULL, NULL, &e) > 0)
		received++;
	assert_int_equal(received, FLOOD_CHUNKS);
}

static void test_abandoned_calls_return_the_connection_window(void **state)
{
	(void)state;
	for (unsigned i = 0; i < LIMIT_GRPC_CONN_WINDOW / LIMIT_GRPC_CALL_WINDOW + 8; i++) {
		static const char data[LIMIT_GRPC_CALL_WINDOW - 16];
		auto_grpc_call *call = start("/t/Hang");

		/* The second message is accepted only when the first has left the queue. */
		assert_ok(grpc_send_raw(call, data, sizeof data, &e), &e);
		assert_ok(grpc_send_raw(call, data, 1, &e), &e);
	}
	assert_echoes("still served");
}

static void test_cancellation_reaches_the_handler(void **state)
{
	struct grpc_call *call;
	struct cancel cancel;

	(void)state;
	cancel_init(&cancel);
	assert_ok(grpc_call_start(rig.client, "/t/Hang", NULL, &cancel, &call, &e), &e);
	wait_for(&rig.started, 1);
	cancel_signal(&cancel);
	assert_int_equal(grpc_call_finish(call, &e), -ECANCELED);
	assert_int_equal(cancel_wait(&rig.saw_cancel, WAIT_MS, NULL), -ECANCELED);
	grpc_call_free(call);
	/* This call is cancelled before its headers are sent. */
	assert_ok(grpc_call_start(rig.client, "/t/Hang", NULL, &cancel, &call, &e), &e);
	assert_int_equal(grpc_call_finish(call, &e), -ECANCELED);
	grpc_call_free(call);
	cancel_done(&cancel);
	assert_echoes("still served");
}

static void test_closing_fails_both_sides(void **state)
{
	auto_grpc_call *call = start("/t/Hang");
	struct grpc_call *late;

	(void)state;
	wait_for(&rig.started, 1);
	grpc_conn_shutdown(rig.server);
	assert_int_equal(grpc_call_finish(call, &e), -ECONNRESET);
	assert_int_equal(cancel_wait(&rig.saw_cancel, WAIT_MS, NULL), -ECANCELED);
	assert_int_equal(cancel_wait(grpc_conn_closed(rig.client), WAIT_MS, NULL), -ECANCELED);
	assert_int_equal(grpc_call_start(rig.client, "/t/Echo", NULL, NULL, &late, &e),
			 -ECONNRESET);
}

static void assert_exhausted(struct grpc_call *call)
{
	assert_int_equal(grpc_call_finish(call, &e), -EREMOTEIO);
	assert_string_equal(grpc_metadata(call, "grpc-status"), "8");
	grpc_call_free(call);
}

static void test_handlers_are_limited(void **state)
{
	enum { FULL = LIMIT_GRPC_HANDLERS / LIMIT_GRPC_CALLS };
	static struct grpc_call *calls[LIMIT_GRPC_CALLS];
	struct grpc_conn *servers[FULL];

	(void)state;
	for (unsigned full = 0; full < FULL; full++) {
		for (size_t i = 0; i < ARRAY_LEN(calls); i++)
			calls[i] = start("/t/Linger");
		wait_for(&rig.started, (full + 1) * LIMIT_GRPC_CALLS);
		grpc_call_free(TAKE_PTR(calls[0]));
		assert_exhausted(start("/t/Linger"));
		grpc_conn_shutdown(rig.client);
		for (size_t i = 0; i < ARRAY_LEN(calls); i++)
			grpc_call_free(calls[i]);
		grpc_conn_free(rig.client);
		servers[full] = rig.server;
		rig_connect();
	}
	assert_exhausted(start("/t/Linger"));
	cancel_signal(&rig.release);
	for (size_t i = 0; i < FULL; i++)
		grpc_conn_free(servers[i]);
	assert_echoes("a handler is available again");
}

static void test_held_messages_are_limited(void **state)
{
	struct grpc_call *calls[LIMIT_GRPC_CONN_HELD / LIMIT_GRPC_MESSAGE];
	auto_free void *large = xcalloc(1, LIMIT_GRPC_MESSAGE);

	(void)state;
	for (unsigned i = 0; i < ARRAY_LEN(calls); i++) {
		calls[i] = start("/t/Hold");
		assert_ok(grpc_send_raw(calls[i], large, LIMIT_GRPC_MESSAGE, &e), &e);
		wait_for(&rig.started, i + 1);
	}
	assert_int_equal(rig.refused, 1);
	assert_int_equal(grpc_call_finish(calls[ARRAY_LEN(calls) - 1], &e), -ECONNRESET);
	cancel_signal(&rig.release);
	assert_ok(grpc_call_finish(calls[0], &e), &e);
	assert_echoes("the budget is available again");
	for (size_t i = 0; i < ARRAY_LEN(calls); i++)
		grpc_call_free(calls[i]);
}

/* The sanitizer's runtime binds symbols lazily, which saves vector registers on the stack. */
__attribute__((noinline, no_sanitize_address)) static void stack_wipe(void)
{
	char below[128 << 10];

	explicit_bzero(below, sizeof below);
}

static void test_messages_are_wiped(void **state)
{
	const char backwards[] = "drowssap-cprg-eht-si-siht-dna-reffub-eht-fo-trats";
	char text[sizeof backwards] = "";

	(void)state;
	for (size_t i = 0; backwards[i]; i++)
		text[sizeof text - 2 - i] = backwards[i];
	assert_echoes(text);
	explicit_bzero(text, sizeof text);
	grpc_conn_free(TAKE_PTR(rig.client));
	grpc_conn_free(TAKE_PTR(rig.server));
	if (SANITIZED)
		stack_wipe();
	assert_int_equal(memory_has("drowssap-cprg-eht-si-siht"), 0);
}

static void test_garbage_closes_the_connection(void **state)
{
	static const char garbage[] = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";

	(void)state;
	for (int server = 0; server < 2; server++) {
		struct grpc_conn *conn;
		int fds[2];

		assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
		assert_ok(server ? grpc_serve(fds[0], NULL, methods, NULL, &conn, &e)
				 : grpc_connect(fds[0], NULL, &conn, &e),
			  &e);
		assert_int_equal(write(fds[1], garbage, sizeof garbage), sizeof garbage);
		assert_int_equal(cancel_wait(grpc_conn_closed(conn), WAIT_MS, NULL), -ECANCELED);
		grpc_conn_free(conn);
		close(fds[1]);
	}
}

#define RIG_TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(test_messages_are_wiped),
		RIG_TEST(test_messages_of_every_size),
		RIG_TEST(test_status_and_details),
		RIG_TEST(test_unknown_method),
		RIG_TEST(test_metadata_up_to_the_limit),
		RIG_TEST(test_slow_reader_blocks_only_its_sender),
		RIG_TEST(test_abandoned_calls_return_the_connection_window),
		RIG_TEST(test_cancellation_reaches_the_handler),
		RIG_TEST(test_closing_fails_both_sides),
		RIG_TEST(test_handlers_are_limited),
		RIG_TEST(test_held_messages_are_limited),
		TEST(test_garbage_closes_the_connection),
	};

	return RUN_TESTS(tests);
}
