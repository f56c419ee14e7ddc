/*
 * Fuzzes the clients of other programs, and the server of `shoal ui`.
 *
 * The input is what the peer sends before it closes the connection, which is a socket pair.
 *
 * Input: Responses of tasks, plugins, external CAs, HAProxy, systemd and the daemon; requests to
 * Input: `shoal ui`
 * Runs in: `shoald` and `shoal-oci`, as root; `shoal`
 * Covers: base/http/http_client_wire.c:*_read,*_parse,body_*,fill
 * Covers: base/http/http_client.c:http_answer_* base/http/http_client_hijack.c:read_*
 * Covers: cli/container/demux.c cli/ui/ui_request.c
 * Covers: agent/volume/plugin_client.c:*_read,*_quote,plugin_activate
 * Covers: agent/proxy/traffic.c:*_sample agent/proxy/log.c:*_line,*_request,*_read
 * Covers: agent/proxy/claims.c:*_split,*_read
 * Covers: runtime/oci/bus.c:parse,get_field,keep_job,failure,bus_call,bus_await_job
 * Covers: runtime/oci/bus_values.c:bus_get_* agent/engine/scrape.c:*_read,*_begin
 * Covers: manager/ca/cfssl.c:response_read,refusal_error,call_posted
 */
#include "agent/engine/engine_impl.h"
#include "agent/engine/scrape.h"
#include "agent/proxy/proxy_impl.h"
#include "agent/volume/plugin_client.h"
#include "base/clock.h"
#include "base/http/http_client_dial.h"
#include "base/log.h"
#include "cli/call.h"
#include "cli/container/demux.h"
#include "cli/ui/ui_request.h"
#include "fuzz/input.h"
#include "manager/ca/cfssl.h"
#include "net/kernel/dial.h"
#include "runtime/oci/bus.h"

#define DEADLINE_MS 60000

static struct fuzz_input responses; /* one for each connection */
static struct err e;

static int peer_dial(const char *url, struct err *err)
{
	static int peer = -1;

	fd_close_at(&peer);
	return fuzz_socket(fuzz_until(&responses, "\n--\n"), &peer);
}

__typeof__(plugin_file_connect) __wrap_plugin_file_connect;
__typeof__(log_line) __wrap_log_line;
__typeof__(net_dial_socket) __wrap_net_dial_socket;
int __wrap_connect(int fd, const struct sockaddr *to, socklen_t len);

int __wrap_net_dial_socket(pid_t pid, bool host_network, int *ret_fd, struct err *err)
{
	*ret_fd = peer_dial("task", err);
	return 0;
}

/* The socket is connected already. */
int __wrap_connect(int fd, const struct sockaddr *to, socklen_t len)
{
	return 0;
}

int __wrap_plugin_file_connect(const struct plugin_file *file, struct err *err)
{
	return peer_dial(file->path, err);
}

/* Formats the line, so that its arguments are read, and drops it. */
__attribute__((format(printf, 2, 3))) void __wrap_log_line(enum log_level level, const char *fmt,
							   ...)
{
	auto_buf line = BUF_INIT(FUZZ_OUTPUT_MAX);
	va_list args;

	va_start(args, fmt);
	(void)buf_vaddf(&line, fmt, args);
	va_end(args);
}

static int body_collect(const void *p, size_t n, void *arg)
{
	return buf_add(arg, p, n);
}

/* A body that the client reports as complete must have the announced length. */
static void length_check(const struct http_answer *a, size_t received)
{
	auto_free char *length = http_answer_header(a, "Content-Length");
	auto_free char *encoding = http_answer_header(a, "Transfer-Encoding");
	char *end;

	if (length && !encoding && a->status == 200)
		assert(strtoull(length, &end, 10) == received && end > length);
}

static void http_try(struct fuzz_input in)
{
	auto_buf body = BUF_INIT(in.n + 1);
	const struct http_call call = {
		.method = "GET", .path = "/", .sink = body_collect, .data = &body};
	struct http_client *client = http_client_new_dialing("fuzz", peer_dial);
	auto_close int stream = -1;
	struct http_answer a;

	responses = in;
	if (fuzz_accepted(http_client_call(client, &call, &a, &e), &e)) {
		assert(fuzz_accepted(call_status_check(&a, &e), &e) == (a.status < 400));
		length_check(&a, body.len);
		http_answer_done(&a);
	}
	responses = in;
	if (fuzz_accepted(http_client_hijack(client, &call, &a, &stream, &e), &e)) {
		assert(a.headers.len + a.body.len <= in.n);
		assert(memcmp(in.p + a.headers.len, buf_text(&a.body), a.body.len) == 0);
		http_answer_done(&a);
	}
	http_client_free(client);
}

static void frames_read(struct fuzz_input in, size_t step, struct buf *ret)
{
	struct demux d = {0};
	bool valid = true;

	d.out = d.err = open_memstream(&ret->p, &ret->len);
	while (valid && in.n) {
		const struct fuzz_input part = fuzz_take(&in, step);

		valid = fuzz_accepted(demux_take(&d, part.p, part.n, &e), &e);
	}
	(void)fclose(d.out);
}

/* The output must not depend on how the stream is divided. */
static void frames_try(struct fuzz_input in)
{
	auto_buf whole = {0}, bytewise = {0};

	frames_read(in, SIZE_MAX, &whole);
	frames_read(in, 1, &bytewise);
	assert(fuzz_equal(&whole, &bytewise));
}

/* What is passed on to the daemon must not end a line or the head early. */
static void ui_try(struct fuzz_input in)
{
	auto_free char *text = fuzz_text(fuzz_until(&in, "\r\n\r\n"));
	auto_free char *head = xasprintf("%s\r\n", text);
	auto_buf headers = BUF_INIT(FUZZ_OUTPUT_MAX);
	struct ui_request r;

	if (ui_request_parse(head, &r, &headers) < 0)
		return;
	assert(!strpbrk(r.method, " \r\n") && !strpbrk(r.target, " \r\n"));
	for (const char *p = buf_text(&headers); (p = strpbrk(p, "\r\n")); p += 2)
		assert(p[0] == '\r' && p[1] == '\n' && p[2] != '\r');
	assert(!ui_request_is_local(&r, 8080) || strstr(r.host, ":8080"));
	assert(!ui_request_is_for_file(&r) || (!r.body_len && !r.upgrade));
}

static void plugin_try(struct fuzz_input in)
{
	const struct plugin_file file = {.name = (char *)"a", .path = (char *)"a.sock"};
	struct plugin_client *client = plugin_client_new("");
	int rc;

	responses = in;
	rc = plugin_activate(client, &file, &e);
	assert(!strpbrk(e.msg, "\x1b\n"));
	assert(fuzz_accepted(rc, &e) == (plugin_state_of(client, &file) == PLUGIN_READY));
	plugin_client_free(client);
}

/* The input is both HAProxy's log and its statistics. */
static void haproxy_try(struct fuzz_input in)
{
	auto_close int peer = -1, fd = fuzz_socket(in, &peer);
	struct proxy p = {.config = proxy_config_new(),
			  .log = &(struct fd_watch){.fd = fd},
			  .starting = &(struct haproxy){0}};
	auto_free char *reply = fuzz_text(in);

	proxy_log_read(&p);
	assert(p.line_len < sizeof p.line && !strchr(str_or_empty(p.alert), '\n'));
	proxy_on_sample(&p, reply);
	free(p.alert);
	free(p.refusal);
	free(p.backends.v);
	proxy_config_free(p.config);
}

static void on_scraped(void *arg, int status, int64_t sum, bool counter, const struct err *err)
{
	assert(status == 0 || (status < 0 && err->msg[0]));
	++*(int *)arg;
}

/* A scrape has exactly one result, and then releases the engine. */
static void metrics_try(struct fuzz_input in)
{
	struct engine engine = {.config.loop = uv_default_loop()};
	CLEANUP(metric_selector_done) struct metric_selector selector = {0};
	const struct scrape_target target = {.port = 80, .path = "/", .selector = &selector};
	int results = 0;

	responses = in;
	assert(metric_selector_read("jobs", &selector, &e) == 0);
	(void)scrape_start(&engine, &target, on_scraped, &results);
	while (engine.holds)
		(void)uv_run(engine.config.loop, UV_RUN_ONCE);
	assert(results == 1);
}

static void dbus_try(struct fuzz_input in)
{
	static const struct bus_method method = {"a.b", "/a", "a.b", "StartUnit", ""};
	auto_buf reply = BUF_INIT(in.n + 1);
	auto_close int peer = -1;
	auto_bus bus = {.fd = fuzz_socket(in, &peer),
			.end_ms = clock_mono_ms() + DEADLINE_MS,
			.in = BUF_INIT(FUZZ_OUTPUT_MAX),
			.unit = "a.scope"};
	const char *job;

	if (!fuzz_accepted(bus_call(&bus, &method, NULL, &reply, &e), &e))
		return;
	job = bus_get_str(&reply, &(size_t){0});
	if (job && fuzz_accepted(bus_await_job(&bus, job, &e), &e))
		assert(memmem(in.p, in.n, "done", sizeof "done"));
}

struct ca_post {
	ca_posted done; /* NULL if no request is pending */
	void *arg;
};

static void *ca_post(void *arg, const char *url, const char *root, const char *json, ca_posted done,
		     void *done_arg, struct err *err)
{
	*(struct ca_post *)arg = (struct ca_post){done, done_arg};
	return arg;
}

static int ca_check(void *arg, struct cert *cert, struct err *err)
{
	return cert_info(cert)->sha256[0] % 2 ? err_set(err, -EINVAL, "wrong subject") : 0;
}

static void on_signed(void *arg, const char *pem, const struct err *err)
{
	auto_cert *cert = NULL;

	if (pem)
		assert(cert_read(pem, strlen(pem), &cert, &e) == 0);
	else
		assert(err->code == -EAGAIN && !strpbrk(err->msg, "\x1b\r\n"));
	++*(int *)arg;
}

/* Each line is the status and the body from one of two CAs. Signing has exactly one result. */
static void cfssl_try(struct fuzz_input in)
{
	static char root[] = "root";
	static char cas[] = "[{\"Protocol\":\"cfssl\",\"URL\":\"https://a\"},"
			    "{\"Protocol\":\"cfssl\",\"URL\":\"https://b\"}]";
	const struct cluster cluster = {.root_cert = root, .spec.ca.external = cas};
	struct ca_post post = {0};
	const struct ca_transport transport = {.arg = &post, .post = ca_post};
	int results = 0;
	const struct cfssl_request request = {.transport = &transport,
					      .cluster = &cluster,
					      .root = root,
					      .csr = "",
					      .arg = &results,
					      .check = ca_check,
					      .done = on_signed};

	assert(cfssl_sign(&request, &e));
	while (post.done) {
		auto_free char *status = fuzz_text(fuzz_until(&in, " "));
		const struct fuzz_input line = fuzz_until(&in, "\n");
		auto_buf body = BUF_INIT(FUZZ_OUTPUT_MAX);
		const ca_posted done = post.done;

		post.done = NULL;
		(void)buf_add(&body, line.p, line.n);
		done(post.arg, (int)(strtoul(status, NULL, 10) % 1000), &body, &e);
	}
	assert(results == 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct fuzz_case cases[] = {
		{"http", http_try},       {"frames", frames_try},   {"ui", ui_try},
		{"plugin", plugin_try},   {"haproxy", haproxy_try}, {"dbus", dbus_try},
		{"metrics", metrics_try}, {"cfssl", cfssl_try},
	};

	return fuzz_dispatch(cases, ARRAY_LEN(cases), data, size);
}
