/*
 * Tests the embedded DNS server with bursts of queries, silent upstream servers, and at its limits.
 */
#include <sys/resource.h>

#include "base/limits/network/dns.h"
#include "net/dns/dns_private.h"
#include "unit/net/dns_site.h"

#define OUTSIDE "www.example.org"
#define NEVER_MS 600000

static void enlarge(int fd)
{
	int size = 8 << 20;

	if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof(size)) < 0)
		skip();
}

static struct site *big_site(unsigned timeout_ms)
{
	struct site *s;

	skip_unless_privileged();
	s = site_new();
	enlarge(s->upstream);
	s->o.timeout_ms = timeout_ms;
	s->o.idle_ms = NEVER_MS;
	update(s);
	return s;
}

/* Adds a sandbox, which becomes the one that clients connect to. */
static void another_sandbox(struct site *s)
{
	serve(s, bound_socket(SOCK_DGRAM, &s->udp_at), bound_socket(SOCK_STREAM, &s->tcp_at));
}

/* Puts a server before the others, and returns its socket. */
static int prepend_upstream(struct site *s)
{
	struct sockaddr_in at = {0};
	int fd = bound_socket(SOCK_DGRAM, &at);

	enlarge(fd);
	memmove(s->upstreams + 1, s->upstreams, s->o.upstream_count++ * sizeof(*s->upstreams));
	s->upstreams[0].port = ntohs(at.sin_port);
	update(s);
	return fd;
}

/* Sends queries from a new socket, and returns it once the server has read them all. */
static int burst(struct site *s, unsigned count)
{
	int fd = udp_client(s);
	struct reply r;
	uint8_t q[512];

	enlarge(fd);
	for (unsigned i = 0; i < count; i++) {
		size_t n = make_query(q, (uint16_t)i, OUTSIDE, DNS_A, 0);

		assert_int_equal(send(fd, q, n, 0), (ssize_t)n);
		if (i % 1000 == 999 || i + 1 == count)
			ask(s, "web", DNS_A, 0, &r);
	}
	return fd;
}

/* Reads the datagrams that have arrived. Answers them unless `rcode` is negative. */
static unsigned drain(int fd, int rcode)
{
	struct sockaddr_in from;
	socklen_t len = sizeof(from);
	unsigned count = 0;
	uint8_t p[512];
	ssize_t n;

	while ((n = recvfrom(fd, p, sizeof(p), 0, (struct sockaddr *)&from, &len)) >= DNS_HEADER) {
		count++;
		p[2] |= 0x80;
		p[3] = (uint8_t)rcode;
		if (rcode >= 0)
			(void)sendto(fd, p, (size_t)n, 0, (struct sockaddr *)&from, len);
	}
	return count;
}

/* Lets `upstream` answer until the client has `count` responses, all of which must have `rcode`. */
static void expect(struct site *s, int client, unsigned count, int upstream, int rcode)
{
	uint64_t end = clock_mono_ms() + WAIT_MS;
	uint8_t p[512];

	while (count > 0) {
		assert_true(clock_mono_ms() < end);
		(void)drain(upstream, rcode);
		(void)wait_for(s, client, 1);
		for (; count > 0 && recv(client, p, sizeof(p), 0) >= DNS_HEADER; count--)
			assert_int_equal(p[3] & 15, rcode);
	}
}

static void a_burst_waits_for_room(void **state)
{
	struct site *s = big_site(NEVER_MS);
	auto_close int fd = burst(s, 2000);

	assert_int_equal(s->server->inflight, LIMIT_DNS_SANDBOX_INFLIGHT);
	expect(s, fd, 2000, s->upstream, DNS_NOERROR);
	assert_int_equal(s->sandbox->waiting_bytes, 0);
	site_free(s);
}

static void a_full_queue_answers_servfail(void **state)
{
	struct site *s = big_site(NEVER_MS);
	auto_close int fd = burst(s, 6000);

	assert_in_range(s->sandbox->waiting_bytes, LIMIT_DNS_QUEUE - 512, LIMIT_DNS_QUEUE);
	expect(s, fd, 1000, -1, DNS_SERVFAIL);
	site_free(s); /* with queries in flight and waiting */
}

static void a_query_that_waited_too_long_is_not_sent(void **state)
{
	struct site *s = big_site(LIMIT_DNS_QUEUE_MS + 1000);
	auto_close int fd = burst(s, LIMIT_DNS_SANDBOX_INFLIGHT + 10);

	expect(s, fd, LIMIT_DNS_SANDBOX_INFLIGHT + 10, -1, DNS_SERVFAIL);
	/* Only those that arrived a second after the first could have been sent. */
	assert_in_range(drain(s->upstream, -1), LIMIT_DNS_SANDBOX_INFLIGHT,
			LIMIT_DNS_SANDBOX_INFLIGHT + 9);
	site_free(s);
}

static void other_containers_leave_a_share_of_queries(void **state)
{
	struct site *s = big_site(NEVER_MS);
	auto_close int fd = -1;

	for (unsigned i = 0; i < LIMIT_DNS_INFLIGHT / LIMIT_DNS_SANDBOX_INFLIGHT; i++) {
		close(burst(s, LIMIT_DNS_SANDBOX_INFLIGHT));
		another_sandbox(s);
	}
	assert_int_equal(drain(s->upstream, -1), LIMIT_DNS_INFLIGHT);
	fd = burst(s, 100);
	assert_int_equal(s->server->inflight, LIMIT_DNS_INFLIGHT + LIMIT_DNS_INFLIGHT_SHARE);
	expect(s, fd, 100, s->upstream, DNS_NOERROR);
	site_free(s);
}

static void silent_servers_fail_no_query(void **state)
{
	struct site *s = big_site(2000);
	auto_close int second = prepend_upstream(s), first = prepend_upstream(s);
	auto_close int fd = burst(s, 1000), more = -1;

	expect(s, fd, 1000, s->upstream, DNS_NOERROR);
	assert_true(drain(first, -1) < 1000 / 2);
	assert_true(drain(second, -1) < 1000 / 2);
	more = burst(s, 50);
	assert_true(drain(first, -1) >= LIMIT_DNS_SILENT_TRIES);
	expect(s, more, 50, s->upstream, DNS_NOERROR);
	assert_true(drain(second, -1) < 50);
	site_free(s);
}

/* The first server knows names that the second does not, so it must get its place back. */
static void a_server_that_answers_again_comes_first(void **state)
{
	struct site *s = big_site(2000);
	auto_close int first = prepend_upstream(s), fd = burst(s, 1), again = -1, many = -1;

	expect(s, fd, 1, s->upstream, DNS_NXDOMAIN);
	assert_int_equal(drain(first, -1), 1);
	s->sandbox->timeout_ms = NEVER_MS;
	again = burst(s, 1);
	expect(s, again, 1, first, DNS_NOERROR);
	many = burst(s, 100);
	expect(s, many, 100, first, DNS_NOERROR);
	assert_int_equal(drain(s->upstream, -1), 0);
	site_free(s);
}

static void one_slow_name_does_not_make_a_server_silent(void **state)
{
	struct site *s = big_site(2000);
	auto_close int first = prepend_upstream(s), slow = burst(s, 1), fast = -1;

	assert_int_equal(drain(first, -1), 1);
	fast = burst(s, 1);
	expect(s, fast, 1, first, DNS_NOERROR);
	expect(s, slow, 1, s->upstream, DNS_NXDOMAIN);
	assert_false(s->sandbox->udp_queue.health[0].silent);
	site_free(s);
}

static int *connect_many(struct site *s, unsigned count)
{
	int *fds = xcalloc(count + 1, sizeof(*fds));

	for (unsigned i = 0; i < count; i++) {
		fds[i] = tcp_client(s);
		uv_run(&s->loop, UV_RUN_NOWAIT);
	}
	fds[count] = -1;
	return fds;
}

static void close_many(int *fds)
{
	for (int *fd = fds; *fd >= 0; fd++)
		close(*fd);
	free(fds);
}

static void send_query(int fd, const char *name)
{
	uint8_t q[512];

	tcp_send(fd, q, make_query(q, 5, name, DNS_A, 0));
}

static void ask_by_tcp(struct site *s, int fd)
{
	struct reply r;

	send_query(fd, "web");
	tcp_receive(s, fd, &r);
	assert_int_equal(answers_of(&r), 2);
}

static void connections_beyond_the_limit_wait(void **state)
{
	struct site *s = big_site(0);
	int *fds = connect_many(s, LIMIT_DNS_SANDBOX_CLIENTS + 100);

	send_query(fds[LIMIT_DNS_SANDBOX_CLIENTS + 99], "web");
	assert_false(wait_for(s, fds[LIMIT_DNS_SANDBOX_CLIENTS + 99], 2 * LIMIT_DNS_BUSY_IDLE_MS));
	assert_int_equal(s->sandbox->client_count, LIMIT_DNS_SANDBOX_CLIENTS);
	/* Nobody closes a connection, so those that were answered must make room. */
	for (int *fd = fds; *fd >= 0; fd++)
		ask_by_tcp(s, *fd);
	close_many(fds);
	site_free(s);
}

static void other_containers_leave_a_share_of_connections(void **state)
{
	struct site *s = big_site(0);
	int *others[LIMIT_DNS_CLIENTS / LIMIT_DNS_SANDBOX_CLIENTS], *fds;

	for (size_t i = 0; i < ARRAY_LEN(others); i++) {
		others[i] = connect_many(s, LIMIT_DNS_SANDBOX_CLIENTS);
		ask_by_tcp(s, others[i][LIMIT_DNS_SANDBOX_CLIENTS - 1]);
		another_sandbox(s);
	}
	fds = connect_many(s, LIMIT_DNS_CLIENTS_SHARE + 5);
	ask_by_tcp(s, fds[LIMIT_DNS_CLIENTS_SHARE - 1]);
	assert_int_equal(s->server->client_count, LIMIT_DNS_CLIENTS + LIMIT_DNS_CLIENTS_SHARE);
	ask_by_tcp(s, fds[LIMIT_DNS_CLIENTS_SHARE]);
	site_free(s); /* with connections still waiting */
	close_many(fds);
	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		close_many(others[i]);
}

static void tcp_queries_use_few_upstream_connections(void **state)
{
	struct site *s = big_site(NEVER_MS);
	int *fds = connect_many(s, 100);
	struct reply r;

	listen_tcp(s);
	for (int i = 0; i < 100; i++)
		send_query(fds[i], OUTSIDE);
	for (int i = 0; i < 100; i++) {
		auto_close int up = -1;

		assert_true(wait_for(s, s->upstream_tcp, WAIT_MS));
		assert_true(s->server->inflight <= LIMIT_DNS_SANDBOX_STREAMS);
		up = accept4(s->upstream_tcp, NULL, NULL, SOCK_CLOEXEC);
		tcp_receive(s, up, &r);
		r.p[2] |= 0x80;
		tcp_send(up, r.p, r.n);
	}
	for (int i = 0; i < 100; i++) {
		tcp_receive(s, fds[i], &r);
		assert_int_equal(rcode_of(&r), DNS_NOERROR);
	}
	close_many(fds);
	site_free(s);
}

static void a_query_over_tcp_has_a_size_limit(void **state)
{
	struct site *s = site_new();
	auto_close int fd = tcp_client(s);
	uint8_t m[2 + LIMIT_DNS_QUERY] = {LIMIT_DNS_QUERY >> 8, LIMIT_DNS_QUERY & 0xff};
	struct reply r;

	(void)make_query(m + 2, 5, "web", DNS_A, 0);
	assert_int_equal(send(fd, m, sizeof(m), 0), sizeof(m));
	tcp_receive(s, fd, &r);
	assert_int_equal(answers_of(&r), 2);
	m[1]++;
	assert_int_equal(send(fd, m, 2, 0), 2);
	assert_true(wait_for(s, fd, WAIT_MS));
	assert_int_equal(recv(fd, m, 1, 0), 0);
	site_free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_burst_waits_for_room),
		TEST(a_full_queue_answers_servfail),
		TEST(a_query_that_waited_too_long_is_not_sent),
		TEST(other_containers_leave_a_share_of_queries),
		TEST(silent_servers_fail_no_query),
		TEST(a_server_that_answers_again_comes_first),
		TEST(one_slow_name_does_not_make_a_server_silent),
		TEST(connections_beyond_the_limit_wait),
		TEST(other_containers_leave_a_share_of_connections),
		TEST(tcp_queries_use_few_upstream_connections),
		TEST(a_query_over_tcp_has_a_size_limit),
	};
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
	return RUN_TESTS(tests);
}
