/*
 * Tests of the API server at its default limits: connections, timeouts and queues.
 */
#include "unit/api/api_rig.h"
#include "unit/limits/rig.h"

#include "base/limits/daemon.h"
#include "base/limits/stats.h"

#define SWEEP_MS 1000 /* the interval at which the server checks its timeouts */
#define REQUEST "GET /a HTTP/1.1\r\nHost: x\r\n\r\n"

static struct http_req *held[LIMIT_HTTP_CLIENTS + 1];

static void respond(struct http_req *req)
{
	rep(req, 200, "done");
}

static void hold(struct http_req *req)
{
	held[F.calls - 1] = req;
}

static void assert_response(int fd)
{
	auto_buf response = BUF_INIT(4096);

	LOOP_UNTIL(&F.loop, is_readable(fd));
	cl_expect(fd, &response, "done");
}

static bool is_closed(int fd)
{
	return recv(fd, &(char){0}, 1, MSG_PEEK) == 0;
}

static void a_client_beyond_the_limit_waits_for_a_free_slot(void **state)
{
	int fds[ARRAY_LEN(held)];

	descriptor_limit_raise();
	fix_start(hold, 0, 0, 0);
	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		fds[i] = cl_open();
		cl_send(fds[i], REQUEST);
		loop_advance(&F.loop, 0);
	}
	loop_advance(&F.loop, SWEEP_MS);
	assert_int_equal(F.calls, LIMIT_HTTP_CLIENTS);
	for (int i = 0; i <= LIMIT_HTTP_CLIENTS; i++) {
		LOOP_UNTIL(&F.loop, F.calls > i);
		respond(held[i]);
		loop_advance(&F.loop, 0);
		assert_response(fds[i]);
		close(fds[i]);
	}
	fix_stop();
}

static void slow_headers_time_out_although_bytes_arrive(void **state)
{
	auto_close int fd = -1;

	fix_start(respond, 0, 0, 0);
	fd = cl_open();
	cl_send(fd, "GET /a HTTP/1.1\r\n");
	loop_advance(&F.loop, 0);
	loop_advance(&F.loop, LIMIT_HTTP_HEADER_MS / 2);
	cl_send(fd, "Host: x\r\n");
	assert_after(&F.loop, LIMIT_HTTP_HEADER_MS / 2, SWEEP_MS, is_closed(fd));
	assert_int_equal(F.calls, 0);
	fix_stop();
}

static void the_idle_timeout_starts_at_the_last_request(void **state)
{
	auto_close int fd = -1;

	fix_start(respond, 0, 0, 0);
	fd = cl_open();
	loop_advance(&F.loop, 0);
	loop_advance(&F.loop, LIMIT_HTTP_IDLE_MS);
	cl_send(fd, REQUEST);
	assert_response(fd);
	assert_after(&F.loop, LIMIT_HTTP_IDLE_MS, SWEEP_MS + 1, is_closed(fd));
	fix_stop();
}

static void on_hijacked(struct http_hijack *h, void *data)
{
	F.hijack = h;
}

static void hijack(struct http_req *req)
{
	static const struct http_hijack_cb cb = {.opened = on_hijacked};

	http_reply_hijack(req, "application/vnd.docker.raw-stream", &cb);
}

static void a_closing_connection_accepts_input_for_a_limited_time(void **state)
{
	auto_close int fd = -1;

	fix_start(hijack, 0, 0, 0);
	fd = cl_open();
	cl_send(fd, REQUEST);
	LOOP_UNTIL(&F.loop, F.hijack);
	assert_int_equal(http_hijack_write(F.hijack, "done", 4), 0);
	http_hijack_close(F.hijack);
	assert_response(fd);
	assert_after(&F.loop, LIMIT_HTTP_LINGER_MS, 0,
		     send(fd, "x", 1, MSG_NOSIGNAL) < 0 && errno != EAGAIN);
	assert_int_equal(http_server_clients(F.server), 0);
	fix_stop();
}

static void post_begin(int fd, size_t len)
{
	auto_free char *head =
		xasprintf("POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n", len);

	cl_send(fd, head);
}

static void an_unwanted_body_above_the_limit_closes_the_connection(void **state)
{
	auto_free char *body = text_of_length(LIMIT_HTTP_SWALLOW);
	auto_close int fd = -1;

	fix_start(respond, 0, 0, 0);
	fd = cl_open();
	post_begin(fd, LIMIT_HTTP_SWALLOW);
	cl_send(fd, body);
	assert_response(fd);
	post_begin(fd, LIMIT_HTTP_SWALLOW + 1);
	assert_response(fd);
	LOOP_UNTIL(&F.loop, is_closed(fd));
	fix_stop();
}

/* Publishes `n` samples without running the loop. Returns the bytes that the client then gets. */
static size_t samples_deliver(int fd, size_t n)
{
	char bytes[4096];
	size_t total = 0;
	ssize_t got;

	for (size_t i = 0; i < n; i++)
		E.stats->ops->sample(E.stats->arg, &(struct engine_sample){.running = true});
	do {
		loop_advance(&F.loop, 0);
		got = recv(fd, bytes, sizeof bytes, 0);
		total += got > 0 ? (size_t)got : 0;
	} while (got > 0);
	return total;
}

static void whole_samples_are_skipped_while_the_queue_is_full(void **state)
{
	auto_close int fd = -1;
	size_t size, fit;

	rig_start();
	fd = cl_open();
	cl_send(fd, "GET /containers/web/stats HTTP/1.0\r\n\r\n"); /* no chunk headers */
	LOOP_UNTIL(&F.loop, E.stats);
	(void)samples_deliver(fd, 1);
	size = samples_deliver(fd, 1);
	fit = LIMIT_STATS_QUEUE / MAX_OF(size, (size_t)1);
	assert_true(size > 0);
	assert_int_equal(samples_deliver(fd, fit + 1), fit * size);
	assert_int_equal(samples_deliver(fd, 1), size);
	rig_stop();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_client_beyond_the_limit_waits_for_a_free_slot),
		TEST(slow_headers_time_out_although_bytes_arrive),
		TEST(the_idle_timeout_starts_at_the_last_request),
		TEST(a_closing_connection_accepts_input_for_a_limited_time),
		TEST(an_unwanted_body_above_the_limit_closes_the_connection),
		TEST(whole_samples_are_skipped_while_the_queue_is_full),
	};

	clock_stop();
	return RUN_TESTS(tests);
}
