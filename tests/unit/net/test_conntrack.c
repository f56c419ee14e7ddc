/*
 * Tests that the kernel selects the connection tracking entries that may have to be deleted
 * (net/bridge/conntrack.h), so that a busy host's other entries are not copied.
 */
#include "unit/net/world.h"

#include "net/bridge/conntrack.h"

#define MANY 2100 /* enough for the kernel's filters to be used */
#define SILENT_PORT 9

/* Moves this thread into a new namespace that tracks connections. */
static void host_enter(void)
{
	auto_close int host = world_netns();

	world_run(host,
		  "ip addr add fd00::1 dev lo nodad && ip addr add fd00::2 dev lo nodad && "
		  "nft 'table inet t { chain c { type filter hook input priority 0; "
		  "ct state new tcp dport %d drop; }; }'",
		  SILENT_PORT);
	world_visit(host);
}

static int bound_to(const char *address, int type, uint16_t port)
{
	struct net_ip ip = ip_of(address);
	struct sockaddr_storage at;
	socklen_t n = net_ip_sockaddr(&ip, port, &at);
	int fd = socket(ip.family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&at, n), 0);
	return fd;
}

/* Returns a socket that starts to connect from and to `address`. */
static int dial(const char *address, int type, uint16_t port)
{
	struct net_ip ip = ip_of(address);
	struct sockaddr_storage at;
	socklen_t n = net_ip_sockaddr(&ip, port, &at);
	int fd = bound_to(address, type, 0);

	assert_true(connect(fd, (struct sockaddr *)&at, n) == 0 || errno == EINPROGRESS);
	return fd;
}

static void answered_add(const char *address, int type, unsigned n)
{
	static uint16_t port = 1000;

	for (unsigned i = 0; i < n; i++) {
		auto_close int server = bound_to(address, type, ++port);
		auto_close int client = -1, accepted = -1;
		struct sockaddr_storage peer;
		socklen_t len = sizeof peer;
		char byte;

		assert_true(type == SOCK_DGRAM || listen(server, 1) == 0);
		client = dial(address, type, port);
		assert_true(world_poll(client, POLLOUT));
		assert_int_equal(send(client, "x", 1, 0), 1);
		assert_true(world_poll(server, POLLIN));
		if (type == SOCK_STREAM) {
			accepted = accept(server, NULL, NULL);
			assert_true(world_poll(accepted, POLLIN));
			assert_int_equal(recv(accepted, &byte, 1, 0), 1);
			continue;
		}
		assert_int_equal(recvfrom(server, &byte, 1, 0, (struct sockaddr *)&peer, &len), 1);
		assert_int_equal(sendto(server, "x", 1, 0, (struct sockaddr *)&peer, len), 1);
		assert_true(world_poll(client, POLLIN));
	}
}

/* Adds an answered UDP flow, an unanswered connection attempt and a TCP connection. */
static void flows_add(const char *address)
{
	answered_add(address, SOCK_DGRAM, 1);
	close(dial(address, SOCK_STREAM, SILENT_PORT));
	answered_add(address, SOCK_STREAM, 1);
}

struct tally {
	struct net_ip from; /* family 0 for any */
	unsigned n;
};

static bool flow_count(void *arg, const struct flow *f)
{
	struct tally *t = arg;

	t->n += !t->from.family || net_ip_equal(&t->from, &f->from);
	return false;
}

static unsigned flows_from(const char *address)
{
	struct tally t = {.from = ip_of(address)};

	assert_int_equal(conntrack_each(flow_count, &t, NULL), 0);
	return t.n;
}

static unsigned flows_listed(bool udp4, bool udp6)
{
	struct tally t = {0};

	assert_int_equal(conntrack_each_movable((bool[]){udp4, udp6}, flow_count, &t, NULL), 0);
	return t.n;
}

static void addresses_are_forgotten(void)
{
	const char *const texts[] = {"127.0.0.4", "fd00::1", "127.0.0.3", "127.0.0.2"};
	struct net_ip ips[ARRAY_LEN(texts)];

	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		ips[i] = ip_of(texts[i]);
		flows_add(texts[i]);
	}
	flows_add("fd00::2");
	assert_int_equal(conntrack_forget_addresses(ips, 3, NULL), 0);
	assert_int_equal(flows_from(texts[3]), 3);
	assert_int_equal(conntrack_forget_addresses(ips + 3, 1, NULL), 0);
	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		assert_int_equal(flows_from(texts[i]), 1);
	assert_int_equal(flows_from("fd00::2"), 3);
}

static void only_the_movable_flows_of_the_addresses_are_deleted(void **state)
{
	host_enter();
	assert_int_equal(flows_listed(true, true), 0);
	addresses_are_forgotten();
}

static void established_connections_stay_in_the_kernel(void **state)
{
	host_enter();
	answered_add("127.0.0.1", SOCK_STREAM, MANY);
	addresses_are_forgotten();
	flows_add("127.0.0.5");
	assert_int_equal(flows_listed(false, false), 2);
	assert_int_equal(flows_listed(true, false), 3);
	assert_int_equal(flows_listed(true, true), 4);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_the_movable_flows_of_the_addresses_are_deleted),
		TEST(established_connections_stay_in_the_kernel),
	};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
