/*
 * Tests of agent/engine/scrape.h against a misbehaving metrics server.
 *
 * They cover the limits on headers, body and time, invalid responses, and the limit on concurrent
 * scrapes in agent/session/measure.h.
 */
#include "unit/agent/engine_rig.h"

#include <sys/socket.h>
#include <netinet/in.h>

#include "agent/engine/engine_impl.h"
#include "agent/session/measure.h"
#include "agent/engine/scrape.h"
#include "base/limits/swarm/autoscale.h"
#include "unit/timing.h"

/* A connection to the test server, which sends its whole response once any data arrives. */
struct client {
	uv_tcp_t tcp;
	uv_write_t write;
	bool open;
};

static struct {
	uv_tcp_t listener;
	struct client clients[LIMIT_SCRAPES + 4];
	struct buf answer;
	bool hold; /* keep the connection open after the response */
	uint32_t port;
	char piece[4096];
	unsigned open, most, called;
} server;

static struct {
	bool done;
	int status;
	int64_t sum;
	struct err e;
	uint64_t took_ms;
} got;

static void client_gone(uv_handle_t *h)
{
	container_of((uv_tcp_t *)h, struct client, tcp)->open = false;
}

static void client_close(struct client *c)
{
	if (!c->open || uv_is_closing((uv_handle_t *)&c->tcp))
		return;
	uv_close((uv_handle_t *)&c->tcp, client_gone);
	server.open--;
}

static void clients_close(void)
{
	for (size_t i = 0; i < ARRAY_LEN(server.clients); i++)
		client_close(&server.clients[i]);
	(void)uv_run(&rig.loop, UV_RUN_NOWAIT);
}

static void answer_sent(uv_write_t *w, int status)
{
	(void)status;
	if (!server.hold)
		client_close(container_of(w, struct client, write));
}

static void room_give(uv_handle_t *h, size_t request, uv_buf_t *ret)
{
	(void)h;
	(void)request;
	*ret = uv_buf_init(server.piece, sizeof server.piece);
}

static void was_asked(uv_stream_t *s, ssize_t n, const uv_buf_t *b)
{
	uv_buf_t answer = uv_buf_init((char *)server.answer.p, (unsigned)server.answer.len);
	struct client *c = container_of((uv_tcp_t *)s, struct client, tcp);

	if (n < 0) {
		client_close(c);
	} else if (n > 0 && server.answer.len) {
		(void)uv_read_stop(s);
		assert_int_equal(uv_write(&c->write, s, &answer, 1, answer_sent), 0);
	}
}

static void was_called(uv_stream_t *listener, int status)
{
	struct client *c = server.clients;

	assert_int_equal(status, 0);
	for (; c->open; c++)
		assert_true(c + 1 < server.clients + ARRAY_LEN(server.clients));
	assert_int_equal(uv_tcp_init(&rig.loop, &c->tcp), 0);
	assert_int_equal(uv_accept(listener, (uv_stream_t *)&c->tcp), 0);
	c->open = true;
	server.called++;
	server.open++;
	server.most = MAX_OF(server.most, server.open);
	assert_int_equal(uv_read_start((uv_stream_t *)&c->tcp, room_give, was_asked), 0);
}

static void server_open(void)
{
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int len = sizeof at;

	buf_init(&server.answer, 2 * LIMIT_METRIC_BYTES);
	assert_int_equal(uv_tcp_init(&rig.loop, &server.listener), 0);
	assert_int_equal(uv_tcp_bind(&server.listener, (struct sockaddr *)&at, 0), 0);
	assert_int_equal(uv_listen((uv_stream_t *)&server.listener, 64, was_called), 0);
	assert_int_equal(uv_tcp_getsockname(&server.listener, (struct sockaddr *)&at, &len), 0);
	server.port = ntohs(at.sin_port);
}

static void scraped(void *arg, int status, int64_t sum, bool counter, const struct err *e)
{
	(void)arg;
	(void)counter;
	got.status = status;
	got.sum = sum;
	got.e = e ? *e : ERR_INIT;
	got.done = true;
}

static int ask(void)
{
	struct metric_selector selector = {0};
	struct scrape_target t = {.pid = getpid(),
				  .host_network = true,
				  .port = server.port,
				  .path = "/metrics",
				  .selector = &selector};
	uint64_t begin = uv_now(&rig.loop); /* timers count from this cached time */
	struct err e = ERR_INIT;

	assert_ok(metric_selector_read("jobs", &selector, &e), &e);
	got.done = false;
	(void)scrape_start(rig.engine, &t, scraped, NULL);
	rig_until(&got.done);
	got.took_ms = uv_now(&rig.loop) - begin;
	metric_selector_done(&selector);
	clients_close();
	return got.status;
}

/* Prepares a response with `head` bytes of headers, including the blank line, and one sample. */
static void answer_make(size_t head)
{
	static const char first[] = "HTTP/1.0 200 OK\r\nX-Pad: ", last[] = "\r\n\r\n";

	buf_reset(&server.answer);
	buf_adds(&server.answer, first);
	while (server.answer.len + strlen(last) < head)
		buf_addc(&server.answer, 'x');
	buf_adds(&server.answer, last);
	assert_int_equal(server.answer.len, head);
	buf_adds(&server.answer, "jobs 7\n");
}

static void headers_are_bounded(void **state)
{
	(void)state;
	answer_make(100);
	assert_int_equal(ask(), 0);
	assert_int_equal(got.sum, 7000);
	answer_make(LIMIT_METRIC_HEAD);
	assert_ok(ask(), &got.e);
	assert_int_equal(got.sum, 7000);
	answer_make(LIMIT_METRIC_HEAD + 1);
	assert_int_equal(ask(), -EMSGSIZE);
	assert_non_null(strstr(got.e.msg, "headers are too long"));
}

static void a_body_is_bounded(void **state)
{
	size_t body = LIMIT_METRIC_BYTES;

	(void)state;
	for (size_t more = 0; more < 2; more++) {
		answer_make(100);
		body = server.answer.len - strlen("jobs 7\n") + LIMIT_METRIC_BYTES + more;
		while (server.answer.len < body)
			buf_addf(&server.answer, "#%.*s\n",
				 (int)MIN_OF(body - server.answer.len - 2, (size_t)1000),
				 "the quick brown fox jumps over the lazy dog, once more and again "
				 "until it is enough to fill what there is to be filled");
		if (more == 0)
			assert_ok(ask(), &got.e);
		else
			assert_int_equal(ask(), -EMSGSIZE);
	}
}

/* A silent server times out, and so does one that never finishes its response. */
static void time_is_bounded(void **state)
{
	(void)state;
	buf_reset(&server.answer);
	assert_int_equal(ask(), -ETIMEDOUT);
	assert_true(got.took_ms >= LIMIT_SCRAPE_MS);
	check_latency("scrape_silent_timeout", got.took_ms, LIMIT_SCRAPE_MS + 1500);
	answer_make(100);
	server.hold = true;
	assert_int_equal(ask(), -ETIMEDOUT);
	assert_true(got.took_ms >= LIMIT_SCRAPE_MS);
	check_latency("scrape_unfinished_timeout", got.took_ms, LIMIT_SCRAPE_MS + 1500);
	server.hold = false;
}

static void what_is_no_answer_is_named(void **state)
{
	static const struct {
		const char *text, *words;
	} bad[] = {
		{"SSH-2.0-x\r\n\r\n", "is not HTTP"},
		{"HTTP/1.1 404 Not Found\r\n\r\n", "status 404"},
		{"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", "is chunked"},
		{"HTTP/1.1 200 OK\r\nContent-Length: 70\r\n\r\njobs 7\n", "is truncated"},
		{"HTTP/1.1 200 OK\r\n", "is truncated"},
		{"HTTP/1.1 200 OK\r\n\r\nother 7\n", "jobs"},
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
		buf_reset(&server.answer);
		buf_adds(&server.answer, bad[i].text);
		assert_true(ask() < 0);
		if (!strstr(got.e.msg, bad[i].words))
			fail_msg("\"%s\" does not say \"%s\"", got.e.msg, bad[i].words);
	}
}

struct measured {
	bool done;
	size_t loads, errors, rounds;
};

static void measured(void *arg, const struct session_measured *m)
{
	struct measured *got_all = arg;

	got_all->done = true;
	got_all->rounds++;
	got_all->loads = m->loads.n;
	LIST_EACH (l, &m->loads)
		got_all->errors += l->error != NULL;
}

/* Waits for `n` connections, then runs the loop for 100 ms more to let any extra ones arrive. */
static void wait_calls(unsigned n)
{
	uint64_t end = clock_mono_ms() + RIG_TIMEOUT_MS;

	while (server.called < n && clock_mono_ms() < end)
		(void)uv_run(&rig.loop, UV_RUN_ONCE);
	assert_int_equal(server.called, n);
	for (int i = 0; i < 100; i++) {
		(void)uv_run(&rig.loop, UV_RUN_NOWAIT);
		(void)usleep(1000);
	}
}

/* Creates containers and marks them as running tasks on the host network. */
static void tasks_make(struct container **v, struct session_measure_group *g, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		struct container_entry *entry;

		assert_ok(rig_create("{\"Image\":\"busybox\",\"HostConfig\":{\"NetworkMode\":"
				     "\"host\"}}",
				     NULL),
			  &rig.err);
		v[i] = rig.c;
		v[i]->task = xasprintf("%025zu", i);
		v[i]->status = CONTAINER_RUNNING;
		v[i]->pid = getpid();
		HASH_FIND(hh_id, rig.engine->by_id, v[i]->id, strlen(v[i]->id), entry);
		assert_non_null(entry);
		multimap_add(&rig.engine->by_task, v[i]->task, entry, &entry->links);
		strs_add(&g->tasks, v[i]->task);
	}
}

/* At most LIMIT_SCRAPES scrapes run at once. The rest start as those finish. */
static void so_many_at_the_same_time(void **state)
{
	struct container *c[LIMIT_SCRAPES + 2];
	struct session_measure what = {.period_ms = 60000};
	struct session_measure_group *g = LIST_ADD(&what.groups);
	struct measured all = {0};
	struct measurer *m;

	(void)state;
	g->metric = xstrdup("jobs");
	g->path = xstrdup("/metrics");
	g->port = server.port;
	tasks_make(c, g, ARRAY_LEN(c));
	buf_reset(&server.answer);
	server.called = server.most = 0;
	m = measurer_new(rig.engine, measured, &all);
	measurer_set(m, &what);
	wait_calls(LIMIT_SCRAPES);
	assert_int_equal(server.called, LIMIT_SCRAPES);
	assert_int_equal(server.most, LIMIT_SCRAPES);
	clients_close();
	wait_calls(ARRAY_LEN(c));
	assert_int_equal(server.open, 2);
	assert_false(all.done);
	clients_close();
	rig_until(&all.done);
	assert_int_equal(all.loads, ARRAY_LEN(c));
	assert_int_equal(all.errors, ARRAY_LEN(c));
	measurer_free(m);
	table_done(&session_measure_table, &what);
	for (size_t i = 0; i < ARRAY_LEN(c); i++) {
		c[i]->status = CONTAINER_CREATED;
		c[i]->pid = 0;
		assert_ok(rig_remove(c[i], false), &rig.err);
	}
}

static void a_new_period_applies_at_once(void **state)
{
	struct session_measure what = {.period_ms = 60000};
	struct session_measure_group *g = LIST_ADD(&what.groups);
	struct measured all = {0};
	struct measurer *m = measurer_new(rig.engine, measured, &all);
	struct container *c;

	(void)state;
	g->use = true;
	tasks_make(&c, g, 1);
	measurer_set(m, &what);
	rig_until(&all.done);
	all.done = false;
	what.period_ms = 500;
	measurer_set(m, &what);
	rig_until(&all.done); /* times out long before the old period ends */
	assert_int_equal(all.rounds, 2);
	measurer_free(m);
	table_done(&session_measure_table, &what);
	c->status = CONTAINER_CREATED;
	c->pid = 0;
	assert_ok(rig_remove(c, false), &rig.err);
}

static int scrape_setup(void **state)
{
	(void)rig_setup(state);
	server_open();
	return 0;
}

static int scrape_teardown(void **state)
{
	clients_close();
	uv_close((uv_handle_t *)&server.listener, NULL);
	buf_done(&server.answer);
	return rig_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(headers_are_bounded),      TEST(a_body_is_bounded),
		TEST(time_is_bounded),          TEST(what_is_no_answer_is_named),
		TEST(so_many_at_the_same_time), TEST(a_new_period_applies_at_once),
	};

	if (!is_privileged())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	return RUN_TESTS_WITH(tests, scrape_setup, scrape_teardown);
}
