/*
 * Tests of the HTTP server's fast path.
 *
 * TCP connections never take it, so they show what libmicrohttpd does with the same request.
 */
#include "unit/base/http_fixture.h"

#include "base/http/http_impl.h"
#include "base/http/http_simple.h"

#define GET "GET /200 HTTP/1.1\r\nHost: x\r\n\r\n"
#define POST "POST /200?a=b HTTP/1.1\r\nHost: x\r\nX-A: b c\r\nContent-Length: 4\r\n\r\nbody"
/* Its body must never be taken for a request. */
#define NESTED "POST /200 HTTP/1.1\r\nHost: x\r\nContent-Length: 30\r\n\r\n" GET

static bool is_simple(const char *p, size_t len)
{
	struct http_simple *r = http_simple_parse(p, len);
	bool simple = r != NULL;

	http_simple_free(r);
	return simple;
}

static void only_canonical_requests_are_simple(void **state)
{
	static const char *const headers[] = {"Host: x",
					      "Content-Length: 1",
					      "Content-Length: +0",
					      "Content-Length: 0, 0",
					      "Content-Length: 18446744073709551616",
					      "transfer-encoding: chunked",
					      "Expect: 100-continue",
					      "Upgrade: tcp",
					      "Connection: close",
					      "A:b",
					      "A : b",
					      "A:  b",
					      "A: b ",
					      "A: ",
					      " A: b",
					      "A: b\nC: d",
					      "A: b\rC: d",
					      "A: \xff"};

	for (size_t i = 0; i < ARRAY_LEN(headers); i++) {
		auto_free char *text =
			xasprintf("GET / HTTP/1.1\r\nHost: x\r\n%s\r\n\r\n", headers[i]);

		if (is_simple(text, strlen(text)))
			fail_msg("%s is accepted", headers[i]);
	}
	for (size_t len = 0; len <= strlen(POST GET); len++)
		assert_int_equal(is_simple(POST GET, len), len == strlen(POST));
	for (size_t i = 0; i < strlen(GET); i++) {
		char text[] = GET;

		text[i] = '\0';
		assert_false(is_simple(text, strlen(GET)));
	}
}

static void simple_requests_are_limited(void **state)
{
	auto_buf text = BUF_INIT(1 << 20);

	for (int extra = 0; extra < 2; extra++) {
		buf_reset(&text);
		buf_adds(&text, "GET / HTTP/1.1\r\nHost: x\r\n");
		for (int i = 1; i < HTTP_SIMPLE_HEADERS + extra; i++)
			buf_addf(&text, "X-%d: y\r\n", i);
		buf_adds(&text, "\r\n");
		assert_int_equal(is_simple(text.p, text.len), !extra);
		buf_reset(&text);
		buf_addf(&text, "GET /%0*d HTTP/1.1\r\nHost: x\r\n\r\n",
			 HTTP_SIMPLE_BYTES + extra - (int)strlen(GET) + 3, 0);
		assert_int_equal(is_simple(text.p, text.len), !extra);
	}
}

/* Describes the request in a response whose status is the path. */
static void echo_ready(struct http_req *req, struct buf *body, const struct err *e, void *data)
{
	int status = (int)strtol(http_req_path(req) + 1, NULL, 10);
	auto_free char *text =
		xasprintf("%s,%s,%s,%s", http_req_method(req), str_or_empty(http_req_arg(req, "a")),
			  str_or_empty(http_req_header(req, "x-a")), buf_text(body));

	http_reply_header(req, "X-B", "c");
	rep(req, status, status == 204 ? "" : text);
}

static void echo(struct http_req *req)
{
	http_req_read_body(req, 1000, echo_ready, NULL);
}

/* Reads the responses to `request` and a second one, with their dates blanked. */
static void exchange(int fd, const char *request, bool fast, struct buf *ret)
{
	cl_send(fd, request);
	cl_expect(fd, ret, "\r\n\r\n");
	cl_send(fd, "GET /200?a=last HTTP/1.1\r\nHost: x\r\n\r\n");
	cl_expect(fd, ret, "last,,");
	assert_int_equal(F.server->conns->fast != HTTP_FAST_OFF, fast);
	for (char *at = ret->p; (at = strstr(at, "Date: "));)
		memset(at, '-', strcspn(at, "\r"));
	close(fd);
	fix_wait(!F.server->conns);
}

static void responses_equal_those_of_the_library(void **state)
{
	static const char *const requests[] = {
		GET,
		POST,
		"HEAD /200 HTTP/1.1\r\nHost: x\r\n\r\n",
		"DELETE /204 HTTP/1.1\r\nhost: x:1\r\nContent-Length: 0\r\n\r\n",
		"PUT /404?a=%20+ HTTP/1.1\r\nHost: x\r\nConnection: keep-alive\r\n\r\n",
		"GET /%zz HTTP/1.1\r\nHost: x\r\n\r\n"};
	struct err e = ERR_INIT;

	fix_start(echo, 0, 0, 0);
	assert_ok(http_server_listen(F.server, "tcp://127.0.0.1:0", NULL, &e), &e);
	for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
		auto_buf fast = BUF_INIT(1 << 20), library = BUF_INIT(1 << 20);

		exchange(cl_open(), requests[i], true, &fast);
		exchange(cl_open_tcp(), requests[i], false, &library);
		assert_string_equal(fast.p, library.p);
	}
	fix_stop();
}

static void hold_ready(struct http_req *req, struct buf *body, const struct err *e, void *data)
{
	buf_join(&F.got, body);
	F.req = req;
}

static void on_gone(struct http_req *req, void *state)
{
	F.gone++;
	rep(req, 500, "");
}

static void hold(struct http_req *req)
{
	http_req_own(req, NULL, on_gone, NULL);
	http_req_read_body(req, 1000, hold_ready, NULL);
}

/* Returns a client whose request waits on the fast path. Later ones are echoed. */
static int held_open(void)
{
	int fd;

	fix_start(hold, 0, 0, 0);
	fd = cl_open();
	cl_send(fd, NESTED);
	fix_wait(F.req);
	assert_int_equal(F.server->conns->fast, HTTP_FAST_WAITING);
	F.handler = echo;
	return fd;
}

static void a_request_that_falls_back_is_handled_once(void **state)
{
	enum { SMALL, LARGE, STREAMED, PIPELINED };

	for (int kind = SMALL; kind <= PIPELINED; kind++) {
		auto_free char *text = xasprintf("%*s", kind == LARGE ? 500000 : 0, "first");
		auto_buf b = BUF_INIT(1 << 20);
		int fd = held_open();

		if (kind == PIPELINED) {
			cl_send(fd, POST);
			fix_wait(F.server->conns->parked || F.server->conns->suspended);
		}
		if (kind == STREAMED) {
			F.stream = http_reply_stream(F.req, 200, NULL, 0);
			http_stream_write(F.stream, text, strlen(text));
			http_stream_end(F.stream);
		} else {
			rep(F.req, 200, text);
		}
		cl_expect(fd, &b, "first");
		if (kind != PIPELINED)
			cl_send(fd, POST);
		cl_expect(fd, &b, "POST,b,b c,body");
		assert_int_equal(F.server->conns->fast == HTTP_FAST_IDLE, kind == SMALL);
		assert_int_equal(F.calls, 2);
		assert_string_equal(F.got.p, GET);
		close(fd);
		fix_stop();
	}
}

static void a_waiting_handler_is_notified_of_a_disconnect_or_shutdown(void **state)
{
	int fd = held_open();

	fix_stop();
	assert_int_equal(F.gone, 1);
	close(fd);
	close(held_open());
	fix_wait(!F.server->conns);
	assert_int_equal(F.gone, 1);
	assert_int_equal(F.calls, 1);
	assert_int_equal(F.server->collected, 0);
	fix_stop();
}

static void a_full_socket_loses_no_response(void **state)
{
	auto_free char *request = xasprintf("GET /200?a=%07000d HTTP/1.1\r\nHost: x\r\n\r\n", 0);
	auto_buf b = BUF_INIT(64u << 20);
	int fd, sent = 0;

	fix_start(echo, 0, 0, 0);
	fd = cl_open();
	do {
		cl_send(fd, request);
		sent++;
		fix_wait(F.calls == sent);
	} while (F.server->conns->fast != HTTP_FAST_OFF);
	cl_send(fd, POST);
	cl_expect(fd, &b, "body");
	assert_int_equal(F.calls, sent + 1);
	for (const char *at = b.p; (at = strstr(at, "GET,")); at++)
		sent -= strspn(at + 4, "0") == 7000;
	assert_int_equal(sent, 0);
	close(fd);
	fix_stop();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_canonical_requests_are_simple),
		TEST(simple_requests_are_limited),
		TEST(responses_equal_those_of_the_library),
		TEST(a_request_that_falls_back_is_handled_once),
		TEST(a_waiting_handler_is_notified_of_a_disconnect_or_shutdown),
		TEST(a_full_socket_loses_no_response),
	};

	return RUN_TESTS(tests);
}
