/*
 * Tests the host queries (net/kernel/probe.h) in namespaces with known links and routes.
 */
#include "unit/net/world.h"

#include "base/clock.h"
#include "base/limits/network/network.h"
#include "base/limits/network/routes.h"
#include "net/bridge/bridge.h"
#include "net/kernel/netns.h"
#include "net/kernel/probe.h"

static struct net_host host_new(void)
{
	return (struct net_host){.netns_fd = world_netns(), .tag = "probe", .netns_dir = world_dir};
}

static void the_features_are_found(void **state)
{
	struct net_features f;
	struct err e = ERR_INIT;

	assert_ok(net_features_probe(NET_FEATURES, &f, NULL, &e), &e);
	/* The other net tests and their fixtures need these features anyway. */
	for (size_t i = 0; i <= NET_FEATURE_NFT_BRIDGE; i++)
		assert_false(f.missing[i]);
}

static bool holds(const struct net_prefix *all, size_t count, const char *text)
{
	char s[NET_PREFIX_TEXT];

	for (size_t i = 0; i < count; i++)
		if (strcmp(net_prefix_format(&all[i], s), text) == 0)
			return true;
	return false;
}

static void the_subnets_in_use_are_listed(void **state)
{
	struct net_bridge b = {.id = "0123456789ab",
			       .name = "shoal0",
			       .ip4 = prefix_of("172.30.0.1/16"),
			       .icc = true,
			       .masquerade = true};
	struct net_host h = host_new();
	int far = world_netns();
	auto_free struct net_prefix *all = NULL;
	size_t n;
	struct err e = ERR_INIT;

	world_wire(h.netns_fd, far, "192.0.2", 1500);
	world_run(h.netns_fd, "ip route add default via 192.0.2.2 && "
			      "ip route add 10.20.0.0/16 via 192.0.2.2 && "
			      "ip route add blackhole 10.99.0.0/16 && "
			      "ip -6 route add 2001:db8:5::/48 dev $(ip -o -4 addr show | "
			      "grep 192.0.2.1 | cut -d' ' -f2)");
	assert_ok(net_bridge_create(&h, &b, &e), &e);
	assert_ok(net_host_subnets(&h, &all, &n, &e), &e);
	assert_int_equal(n, 4);
	assert_true(holds(all, n, "10.99.0.0/16"));
	assert_true(holds(all, n, "192.0.2.0/24"));
	assert_true(holds(all, n, "10.20.0.0/16"));
	assert_true(holds(all, n, "2001:db8:5::/48"));
	close(far);
	close(h.netns_fd);
}

/* Adds `n` host routes, starting at `first`.0.0. */
static void routes_add(const struct net_host *h, const char *first, unsigned n)
{
	world_run(h->netns_fd,
		  "seq 0 %u | awk '{ print \"route add %s.\" int($1 / 256) \".\" $1 %% 256, "
		  "\"via 192.0.2.2\" }' | ip -batch -",
		  n - 1, first);
}

static size_t routed_read(const struct net_host *h, struct net_prefix **all)
{
	auto_visit visit = NETNS_VISIT_INIT;
	struct err e = ERR_INIT;
	size_t n = 0, ipv4 = 0;

	free(TAKE_PTR(*all));
	assert_ok(netns_enter(&visit, h->netns_fd, &e), &e);
	assert_ok(net_routed_subnets(all, &n, &e), &e);
	while (ipv4 < n && (*all)[ipv4].ip.family == AF_INET)
		ipv4++;
	return ipv4;
}

static void too_many_routed_subnets_are_merged(void **state)
{
	struct net_host h = host_new();
	int far = world_netns();
	auto_free struct net_prefix *all = NULL;
	size_t n;

	world_wire(h.netns_fd, far, "192.0.2", 1500);
	world_run(h.netns_fd, "ip route add 128.0.0.0/1 via 192.0.2.2");
	routes_add(&h, "10.1", LIMIT_NODE_ROUTES - (unsigned)routed_read(&h, &all));
	n = routed_read(&h, &all);
	assert_int_equal(n, LIMIT_NODE_ROUTES);
	assert_true(holds(all, n, "10.1.0.1/32"));
	assert_true(holds(all, n, "192.0.2.0/24"));
	routes_add(&h, "10.2", 1);
	n = routed_read(&h, &all);
	assert_true(n < LIMIT_NODE_ROUTES);
	assert_true(holds(all, n, "10.1.0.0/31"));
	assert_true(holds(all, n, "10.2.0.0/31"));
	close(far);
	close(h.netns_fd);
}

static void a_router_has_more_routes_than_are_kept(void **state)
{
	struct net_host h = host_new();
	int far = world_netns();
	auto_free struct net_prefix *all = NULL;
	struct err e = ERR_INIT;
	unsigned mtu;
	size_t n;

	world_wire(h.netns_fd, far, "192.0.2", 1400);
	world_run(h.netns_fd, "ip route add default via 192.0.2.2");
	routes_add(&h, "10.1", LIMIT_HOST_ROUTES + 1);
	routes_add(&h, "100.64", 2 * LIMIT_HOST_ROUTES);
	routes_add(&h, "172.17", LIMIT_HOST_ROUTES);
	assert_ok(net_host_subnets(&h, &all, &n, &e), &e);
	assert_int_equal(n, 3 * LIMIT_HOST_ROUTES + 2);
	assert_true(holds(all, n, "10.0.0.0/8"));
	assert_false(holds(all, n, "172.16.0.0/12"));
	assert_true(holds(all, n, "172.17.63.255/32"));
	assert_true(holds(all, n, "192.0.2.0/24"));
	assert_ok(net_uplink_mtu(&h, &(struct net_ip){0}, &mtu, &e), &e);
	assert_int_equal(mtu, 1400);
	close(far);
	close(h.netns_fd);
}

static void the_uplinks_mtu(void **state)
{
	struct net_host h = host_new();
	struct net_ip ip = ip_of("192.0.2.1"), none = {0}, wrong = ip_of("192.0.2.77");
	struct err e = ERR_INIT;
	int far = world_netns();
	unsigned mtu;

	world_wire(h.netns_fd, far, "192.0.2", 1400);
	world_wire(h.netns_fd, far, "198.51.100", 9000);
	assert_ok(net_uplink_mtu(&h, &ip, &mtu, &e), &e);
	assert_int_equal(mtu, 1400);
	assert_int_equal(net_uplink_mtu(&h, &none, &mtu, &e), -EADDRNOTAVAIL);
	world_run(h.netns_fd, "ip route add default via 198.51.100.2 && "
			      "ip route add default via 192.0.2.2 metric 50");
	assert_ok(net_uplink_mtu(&h, &none, &mtu, &e), &e);
	assert_int_equal(mtu, 9000);
	assert_int_equal(net_uplink_mtu(&h, &wrong, &mtu, &e), -EADDRNOTAVAIL);
	assert_non_null(strstr(e.msg, "192.0.2.77"));
	close(far);
	close(h.netns_fd);
}

static void a_default_route_in_another_table_is_not_the_uplink(void **state)
{
	struct net_host h = host_new();
	char name[NET_IFNAME_MAX];
	struct err e = ERR_INIT;
	unsigned mtu;

	world_run(h.netns_fd, "ip link add wan up mtu 1400 type veth peer name vpn mtu 1300 && "
			      "ip link set vpn up && ip route add default dev vpn table 7 && "
			      "ip route add default dev wan metric 100");
	assert_ok(net_uplink_name(&h, name, &e), &e);
	assert_string_equal(name, "wan");
	assert_ok(net_uplink_mtu(&h, &(struct net_ip){0}, &mtu, &e), &e);
	assert_int_equal(mtu, 1400);
	close(h.netns_fd);
}

static void the_address_to_advertise(void **state)
{
	struct net_bridge b = {.id = "0123456789ab",
			       .name = "shoal0",
			       .ip4 = prefix_of("172.30.0.1/16"),
			       .icc = true,
			       .masquerade = true};
	struct net_host h = host_new();
	struct net_ip ip, want = ip_of("192.0.2.1"), other = ip_of("198.51.100.1");
	auto_free char *name = NULL;
	struct err e = ERR_INIT;
	int far = world_netns();

	assert_int_equal(net_local_address(&h, NULL, "--advertise-addr", &ip, &e), -EADDRNOTAVAIL);
	world_wire(h.netns_fd, far, "192.0.2", 1500);
	/* Container bridges, ours and dockerd's, are not candidates. */
	assert_ok(net_bridge_create(&h, &b, &e), &e);
	world_run(h.netns_fd, "ip link add docker0 type bridge && ip link set docker0 up && "
			      "ip addr add 172.17.0.1/16 dev docker0");
	assert_ok(net_local_address(&h, NULL, "--advertise-addr", &ip, &e), &e);
	assert_true(net_ip_equal(&ip, &want));
	world_wire(h.netns_fd, far, "198.51.100", 1500);
	assert_int_equal(net_local_address(&h, "", "--advertise-addr", &ip, &e), -ENOTUNIQ);
	assert_non_null(strstr(e.msg, "192.0.2.1 on wire"));
	assert_non_null(strstr(e.msg, "198.51.100.1 on wire"));
	assert_non_null(strstr(e.msg, "--advertise-addr"));
	name = world_out(h.netns_fd, "ip -o -4 addr show | grep 198.51.100.1 | cut -d' ' -f2 | "
				     "tr -d '\\n'");
	assert_ok(net_local_address(&h, name, "--advertise-addr", &ip, &e), &e);
	assert_true(net_ip_equal(&ip, &other));
	assert_ok(net_local_address(&h, "203.0.113.7", "--advertise-addr", &ip, &e), &e);
	assert_int_equal(net_local_address(&h, "eth99", "--advertise-addr", &ip, &e), -EINVAL);
	assert_non_null(strstr(e.msg, "eth99"));
	/* An interface name is ambiguous if the interface has two addresses. */
	world_run(h.netns_fd, "ip addr add 198.51.100.9/24 dev %s", name);
	assert_int_equal(net_local_address(&h, name, "--advertise-addr", &ip, &e), -ENOTUNIQ);
	assert_non_null(strstr(e.msg, "198.51.100.9"));
	close(far);
	close(h.netns_fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_features_are_found),
		TEST(the_subnets_in_use_are_listed),
		TEST(too_many_routed_subnets_are_merged),
		TEST(a_router_has_more_routes_than_are_kept),
		TEST(the_uplinks_mtu),
		TEST(a_default_route_in_another_table_is_not_the_uplink),
		TEST(the_address_to_advertise),
	};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
