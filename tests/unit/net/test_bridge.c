/*
 * Tests bridge networks and endpoints (net/bridge/bridge.h, net/overlay/endpoint.h).
 *
 * They cover outbound NAT, isolation, internal networks, IPv6 and idempotence, in real namespaces.
 */
#include "unit/net/place.h"

#include "net/bridge/rules.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/firewall/foreign_firewall.h"
#include "net/sweep.h"

static void a_container_reaches_the_outside_by_nat(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	char peer[NET_IP_TEXT];
	int c;

	bridge_make(&p, &a);
	c = container(&p, &a, '1', "172.30.0.2/16");
	assert_true(world_tcp(c, p.outside, "192.0.2.2", peer));
	assert_string_equal(peer, "192.0.2.1");
	assert_true(world_udp(c, p.outside, "192.0.2.2", 100));
	assert_true(world_ping(c, "192.0.2.2"));
	assert_true(world_ping(c, "172.30.0.1"));
	/* The host reaches the container, from the bridge's address. */
	assert_true(world_tcp(p.host, c, "172.30.0.2", peer));
	assert_string_equal(peer, "172.30.0.1");
	/* An external host does not, even with a route. */
	world_run(p.outside, "ip route add 172.30.0.0/16 via 192.0.2.1");
	assert_blocked(world_tcp(p.outside, c, "172.30.0.2", NULL));
	close(c);
	place_done(&p);
}

/*
 * An iptables firewall that drops forwarded traffic, set up before or after Shoal starts, must not
 * block containers. Shoal's own isolation must still apply.
 */
static void a_firewall_of_iptables_lets_containers_pass(void **state)
{
	static const char *const moments[][2] = {{"iptables -P FORWARD DROP", "true"},
						 {"true", "iptables -P FORWARD DROP"},
						 {"true", "iptables -A FORWARD -j REJECT"}};

	for (size_t i = 0; i < ARRAY_LEN(moments); i++) {
		struct place p = place_new();
		struct net_bridge a = bridge_a(), b = bridge_b();
		struct err e = ERR_INIT;
		int c, d;

		world_run(p.host, "%s", moments[i][0]);
		assert_ok(net_foreign_iptables(&p.h, &e), &e);
		assert_ok(net_foreign_iptables(&p.h, &e), &e);
		world_run(p.host, "%s", moments[i][1]);
		world_run(p.host, "test $(iptables -S FORWARD | grep -c devgroup) = 2");
		bridge_make(&p, &a);
		bridge_make(&p, &b);
		c = container(&p, &a, '1', "172.30.0.2/16");
		d = container(&p, &b, '2', "172.31.0.2/16");
		assert_true(world_tcp(c, p.outside, "192.0.2.2", NULL));
		assert_blocked(world_tcp(c, d, "172.31.0.2", NULL));
		world_run(p.outside, "ip route add 172.30.0.0/16 via 192.0.2.1");
		assert_blocked(world_tcp(p.outside, c, "172.30.0.2", NULL));
		close(c);
		close(d);
		place_done(&p);
	}
}

static void the_container_side_is_as_docker_makes_it(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	int c;

	a.mtu = 1400;
	bridge_make(&p, &a);
	c = container(&p, &a, '1', "172.30.0.2/16");
	world_shows(c, "02:42:ac:1e:00:02", "ip link show eth0");
	world_shows(c, "mtu 1400", "ip link show eth0");
	world_shows(c, "inet 172.30.0.2/16 brd 172.30.255.255", "ip addr show eth0");
	world_shows(c, "default via 172.30.0.1 dev eth0", "ip route");
	world_shows(c, "LOOPBACK,UP", "ip link show lo");
	world_shows(c, "127.0.0.1/8", "ip addr show lo");
	/* CVE-2024-32473 and CVE-2020-13401 */
	world_hides(c, "inet6", "ip addr show eth0");
	world_shows(c, "1", "cat /proc/sys/net/ipv6/conf/eth0/disable_ipv6");
	world_shows(c, "0", "cat /proc/sys/net/ipv6/conf/default/disable_ipv6");
	world_shows(c, "300", "cat /proc/sys/net/ipv4/neigh/eth0/retrans_time_ms");
	world_shows(c, "numtxqueues 1 ", "ip -d link show eth0");
	world_shows(p.host, "1", "cat /proc/sys/net/ipv6/conf/shoal0/disable_ipv6");
	world_hides(p.host, "inet6", "ip addr show veth1111111");
	world_shows(p.host, "master shoal0", "ip link show veth1111111");
	world_shows(p.host, "02:42:ac:1e:00:01", "ip link show shoal0");
	close(c);
	place_done(&p);
}

static void networks_are_isolated_from_each_other(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a(), b = bridge_b();
	int a1, a2, b1;

	bridge_make(&p, &a);
	bridge_make(&p, &b);
	a1 = container(&p, &a, '1', "172.30.0.2/16");
	a2 = container(&p, &a, '2', "172.30.0.3/16");
	b1 = container(&p, &b, '3', "172.31.0.2/16");
	assert_true(world_tcp(a1, a2, "172.30.0.3", NULL));
	assert_blocked(world_tcp(a1, b1, "172.31.0.2", NULL));
	assert_blocked(world_tcp(b1, a1, "172.30.0.2", NULL));
	assert_blocked(world_ping(b1, "172.30.0.2"));
	close(a1);
	close(a2);
	close(b1);
	place_done(&p);
}

static void without_icc_the_containers_of_a_network_are_apart(void **state)
{
	struct place p = place_new();
	struct net_bridge gw = bridge_a();
	int a1, a2;

	gw.name = "shoal_gwbridge";
	gw.icc = false;
	bridge_make(&p, &gw);
	a1 = container(&p, &gw, '1', "172.30.0.2/16");
	a2 = container(&p, &gw, '2', "172.30.0.3/16");
	assert_blocked(world_tcp(a1, a2, "172.30.0.3", NULL));
	/* They cannot reach each other through the host either. */
	world_run(a1, "ip route add 172.30.0.3/32 via 172.30.0.1");
	assert_blocked(world_tcp(a1, a2, "172.30.0.3", NULL));
	assert_true(world_tcp(a1, p.outside, "192.0.2.2", NULL));
	assert_true(world_tcp(p.host, a2, "172.30.0.3", NULL));
	close(a1);
	close(a2);
	place_done(&p);
}

static void an_internal_network_has_no_way_out(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a(), b = bridge_b();
	int a1, a2;

	a.internal = true;
	bridge_make(&p, &a);
	bridge_make(&p, &b); /* enables forwarding */
	a1 = container(&p, &a, '1', "172.30.0.2/16");
	a2 = container(&p, &a, '2', "172.30.0.3/16");
	assert_true(world_tcp(a1, a2, "172.30.0.3", NULL));
	world_run(a1, "ip route add default via 172.30.0.1");
	assert_blocked(world_tcp(a1, p.outside, "192.0.2.2", NULL));
	world_run(p.outside, "ip route add 172.30.0.0/16 via 192.0.2.1");
	assert_blocked(world_tcp(p.outside, a1, "172.30.0.2", NULL));
	close(a1);
	close(a2);
	place_done(&p);
}

static void ipv6_uplink_add(const struct place *p)
{
	world_run(p->host, "ip addr add 2001:db8::1/64 dev $(ip -o -4 addr show | "
			   "grep 192.0.2.1 | cut -d' ' -f2) nodad");
	world_run(p->outside, "ip addr add 2001:db8::2/64 dev $(ip -o -4 addr show | "
			      "grep 192.0.2.2 | cut -d' ' -f2) nodad");
}

static void ipv6_works_where_a_network_has_it(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct net_segment s = {.bridge = a.name};
	struct err e = ERR_INIT;
	struct net_endpoint ep = {.id = ID_A,
				  .ifname = "eth0",
				  .netns_fd = world_netns(),
				  .ip4 = prefix_of("172.30.0.2/16"),
				  .ip6 = prefix_of("fd00:30::2/64"),
				  .gateway4 = ip_of("172.30.0.1"),
				  .gateway6 = ip_of("fd00:30::1")};
	char peer[NET_IP_TEXT];

	ipv6_uplink_add(&p);
	a.ip6 = prefix_of("fd00:30::1/64");
	bridge_make(&p, &a);
	assert_ok(net_endpoint_create(&p.h, &s, &ep, NULL, &e), &e);
	assert_true(world_tcp(ep.netns_fd, p.outside, "2001:db8::2", peer));
	assert_string_equal(peer, "2001:db8::1");
	assert_true(world_tcp(p.host, ep.netns_fd, "fd00:30::2", NULL));
	world_shows(ep.netns_fd, "0", "cat /proc/sys/net/ipv6/conf/eth0/accept_ra");
	world_shows(p.host, "0", "cat /proc/sys/net/ipv6/conf/shoal0/accept_ra");
	close(ep.netns_fd);
	place_done(&p);
}

/* The mocks are in `outside`, at addresses of the filtered ranges that no cloud uses. */
static void metadata_addresses_are_closed_to_all_but_exempt_containers(void **state)
{
	static const char *const mocks[] = {"169.254.77.1", "fd00:ec2::77"};
	static const char *const neighbours[] = {"198.51.100.1", "fd00:ec3::77"};
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct net_endpoint ep = {.id = ID_A,
				  .ifname = "eth0",
				  .netns_fd = world_netns(),
				  .ip4 = prefix_of("172.30.0.2/16"),
				  .ip6 = prefix_of("fd00:30::2/64"),
				  .gateway4 = ip_of("172.30.0.1"),
				  .gateway6 = ip_of("fd00:30::1")};
	struct net_borrower exempt[] = {{"shoal0", ep.ip4.ip}, {"shoal0", ep.ip6.ip}};
	struct err e = ERR_INIT;

	ipv6_uplink_add(&p);
	world_run(p.host, "ip route add default via 2001:db8::2");
	a.ip6 = prefix_of("fd00:30::1/64");
	bridge_make(&p, &a);
	assert_ok(net_endpoint_create(&p.h, &(struct net_segment){.bridge = a.name}, &ep, NULL, &e),
		  &e);
	world_shows(p.host, "168.63.129.16", "nft list chain inet shoal_test1 link_local_check");
	for (size_t i = 0; i < ARRAY_LEN(mocks); i++) {
		world_run(p.outside, "for a in %s %s; do ip addr add $a dev lo %s; done", mocks[i],
			  neighbours[i], i ? "nodad" : "");
		assert_true(world_tcp(ep.netns_fd, p.outside, neighbours[i], NULL));
		assert_true(world_tcp(p.host, p.outside, mocks[i], NULL));
		assert_blocked(world_tcp(ep.netns_fd, p.outside, mocks[i], NULL));
	}
	assert_ok(net_members_set(&p.h, &(struct net_members){.link_local = {exempt, 2}}, &e), &e);
	for (size_t i = 0; i < ARRAY_LEN(mocks); i++)
		assert_true(world_tcp(ep.netns_fd, p.outside, mocks[i], NULL));
	close(ep.netns_fd);
	place_done(&p);
}

static char *state_of(int netns)
{
	/*
	 * Leave out what varies: counters, timers, random host-side MACs and late carrier changes.
	 */
	return world_out(netns, "ip -d -o addr; ip route | sed 's/ linkdown//'; ip -6 route; "
				"nft list ruleset; bridge link");
}

static void every_call_twice_is_as_once(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct net_segment s = {.bridge = a.name};
	struct err e = ERR_INIT;
	struct net_endpoint ep = {.id = ID_A,
				  .ifname = "eth0",
				  .netns_fd = world_netns(),
				  .ip4 = prefix_of("172.30.0.2/16"),
				  .gateway4 = ip_of("172.30.0.1")};
	auto_free char *before = state_of(p.host), *outer = NULL, *inner = NULL;
	struct net_mac mac;

	bridge_make(&p, &a);
	assert_ok(net_endpoint_create(&p.h, &s, &ep, &mac, &e), &e);
	outer = state_of(p.host);
	inner = state_of(ep.netns_fd);
	for (int i = 0; i < 3; i++) {
		auto_free char *outer2 = NULL, *inner2 = NULL;

		bridge_make(&p, &a);
		assert_ok(net_endpoint_create(&p.h, &s, &ep, &mac, &e), &e);
		outer2 = state_of(p.host);
		inner2 = state_of(ep.netns_fd);
		assert_string_equal(outer, outer2);
		assert_string_equal(inner, inner2);
	}
	for (int i = 0; i < 2; i++) {
		assert_ok(net_endpoint_remove(&p.h, &s, ep.id, &e), &e);
		world_hides(ep.netns_fd, "eth0", "ip link");
	}
	for (int i = 0; i < 2; i++) {
		assert_ok(net_bridge_remove(&p.h, &a, &e), &e);
		world_hides(p.host, "shoal0", "ip link");
		world_hides(p.host, "172.30", "nft list ruleset");
	}
	assert_ok(net_sweep(&p.h, &(struct net_known){0}, NULL, &e), &e);
	free(outer);
	outer = state_of(p.host);
	assert_string_equal(before, outer);
	close(ep.netns_fd);
	place_done(&p);
}

static void a_running_connection_survives_a_second_create(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	auto_free char *before = NULL, *after = NULL;
	int c;

	bridge_make(&p, &a);
	c = container(&p, &a, '1', "172.30.0.2/16");
	before = world_out(p.host, "ip -o link show veth1111111 | cut -d: -f1");
	bridge_make(&p, &a);
	{
		struct net_segment s = {.bridge = a.name};
		struct err e = ERR_INIT;
		char id[65];
		struct net_endpoint ep = {.id = id,
					  .ifname = "eth0",
					  .netns_fd = c,
					  .ip4 = prefix_of("172.30.0.9/16"),
					  .gateway4 = a.ip4.ip,
					  .mac = mac_of_text("172.30.0.2")};

		memset(id, '1', 64);
		id[64] = '\0';
		assert_ok(net_endpoint_create(&p.h, &s, &ep, NULL, &e), &e);
		after = world_out(p.host, "ip -o link show veth1111111 | cut -d: -f1");
		assert_string_equal(before, after);
		/* A changed address replaces the old one. */
		world_shows(c, "172.30.0.9/16", "ip addr show eth0");
		world_hides(c, "172.30.0.2/16", "ip addr show eth0");
		/* A different MAC address needs a new veth pair. */
		ep.mac = mac_of_text("172.30.0.77");
		assert_ok(net_endpoint_create(&p.h, &s, &ep, NULL, &e), &e);
		world_shows(c, "02:42:ac:1e:00:4d", "ip link show eth0");
	}
	assert_true(world_tcp(c, p.outside, "192.0.2.2", NULL));
	close(c);
	place_done(&p);
}

static void what_is_not_ours_is_left_alone(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct net_segment s = {.bridge = a.name};
	struct net_host other = p.h;
	struct err e = ERR_INIT;
	struct net_endpoint ep = {.id = ID_A,
				  .ifname = "eth0",
				  .netns_fd = world_netns(),
				  .ip4 = prefix_of("172.30.0.2/16")};

	world_run(p.host, "ip link add shoal0 type bridge");
	assert_int_equal(net_bridge_create(&p.h, &a, &e), -EEXIST);
	assert_non_null(strstr(e.msg, "shoal0"));
	assert_ok(net_bridge_remove(&p.h, &a, &e), &e);
	world_run(p.host, "ip link show shoal0 >/dev/null && ip link del shoal0");
	/* A second daemon must not take over the first one's bridge. */
	bridge_make(&p, &a);
	other.tag = "test2";
	assert_int_equal(net_bridge_create(&other, &a, &e), -EEXIST);
	assert_ok(net_bridge_remove(&other, &a, &e), &e);
	world_run(p.host, "ip link show shoal0 >/dev/null");
	/* The container already has an eth0 that is not ours. */
	world_run(ep.netns_fd, "ip link add eth0 type bridge");
	assert_int_equal(net_endpoint_create(&p.h, &s, &ep, NULL, &e), -EEXIST);
	world_shows(ep.netns_fd, "bridge", "ip -d link show eth0");
	world_hides(p.host, "vethaaaaaaa", "ip link");
	close(ep.netns_fd);
	place_done(&p);
}

static void bad_input_is_refused(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct net_segment s = {.bridge = "nosuch"}, both = {.bridge = "x", .overlay = "y"};
	struct err e = ERR_INIT;
	struct net_endpoint ep = {.id = ID_A, .ifname = "eth0", .netns_fd = p.outside};

	a.name = "evil\" }; drop";
	assert_int_equal(net_bridge_create(&p.h, &a, &e), -EINVAL);
	a.name = "muchtoolongforaname";
	assert_int_equal(net_bridge_create(&p.h, &a, &e), -EINVAL);
	assert_int_equal(net_endpoint_create(&p.h, &s, &ep, NULL, &e), -ENODEV);
	assert_int_equal(net_endpoint_create(&p.h, &both, &ep, NULL, &e), -EINVAL);
	ep.id = "short";
	assert_int_equal(net_endpoint_create(&p.h, &s, &ep, NULL, &e), -EINVAL);
	ep.id = "../../../../etc";
	assert_int_equal(net_endpoint_create(&p.h, &s, &ep, NULL, &e), -EINVAL);
	place_done(&p);
}

static void forwarding_does_not_make_the_host_a_router(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	int far = world_netns();

	world_wire(p.host, far, "198.51.100", 1500);
	world_run(far, "ip route add default via 198.51.100.1");
	world_run(p.outside, "ip route add default via 192.0.2.1");
	world_shows(p.host, "0", "cat /proc/sys/net/ipv4/ip_forward");
	bridge_make(&p, &a);
	world_shows(p.host, "1", "cat /proc/sys/net/ipv4/ip_forward");
	assert_blocked(world_tcp(p.outside, far, "198.51.100.2", NULL));
	assert_true(world_tcp(p.host, far, "198.51.100.2", NULL));
	close(far);
	place_done(&p);
}

static void a_host_that_was_a_router_stays_one(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	int far = world_netns();

	world_wire(p.host, far, "198.51.100", 1500);
	world_run(far, "ip route add default via 198.51.100.1");
	world_run(p.outside, "ip route add default via 192.0.2.1");
	world_run(p.host, "echo 1 >/proc/sys/net/ipv4/ip_forward");
	bridge_make(&p, &a);
	assert_true(world_tcp(p.outside, far, "198.51.100.2", NULL));
	close(far);
	place_done(&p);
}

static void two_daemons_share_a_host(void **state)
{
	struct place p = place_new(), q = p;
	struct net_bridge a = bridge_a(), b = bridge_b();
	struct net_known none = {0};
	struct err e = ERR_INIT;
	int a1, b1;

	q.h.tag = "test2";
	bridge_make(&p, &a);
	bridge_make(&q, &b);
	a1 = container(&p, &a, '1', "172.30.0.2/16");
	b1 = container(&q, &b, '2', "172.31.0.2/16");
	/* One daemon's forward guard does not block the other, and their networks are isolated. */
	assert_true(world_tcp(a1, p.outside, "192.0.2.2", NULL));
	assert_true(world_tcp(b1, p.outside, "192.0.2.2", NULL));
	assert_blocked(world_tcp(a1, b1, "172.31.0.2", NULL));
	assert_blocked(world_tcp(b1, a1, "172.30.0.2", NULL));
	/* Sweeping one daemon removes its objects and leaves the other working. */
	assert_ok(net_sweep(&p.h, &none, NULL, &e), &e);
	world_hides(p.host, "shoal_test1", "nft list ruleset");
	world_hides(p.host, "shoal0", "ip link");
	assert_true(world_tcp(b1, p.outside, "192.0.2.2", NULL));
	close(a1);
	close(b1);
	place_done(&p);
}

static void the_first_packet_is_not_lost(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();

	bridge_make(&p, &a);
	for (int i = 0; i < 10; i++) {
		char ip[32];
		int c;

		snprintf(ip, sizeof(ip), "172.30.0.%d/16", 2 + i);
		c = container(&p, &a, (char)('0' + i), ip);
		/* Send a datagram each way right after the endpoint is created. */
		assert_true(world_udp(c, p.outside, "192.0.2.2", 100));
		close(c);
	}
	place_done(&p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_container_reaches_the_outside_by_nat),
		TEST(a_firewall_of_iptables_lets_containers_pass),
		TEST(the_container_side_is_as_docker_makes_it),
		TEST(networks_are_isolated_from_each_other),
		TEST(without_icc_the_containers_of_a_network_are_apart),
		TEST(an_internal_network_has_no_way_out),
		TEST(ipv6_works_where_a_network_has_it),
		TEST(metadata_addresses_are_closed_to_all_but_exempt_containers),
		TEST(every_call_twice_is_as_once),
		TEST(a_running_connection_survives_a_second_create),
		TEST(what_is_not_ours_is_left_alone),
		TEST(bad_input_is_refused),
		TEST(forwarding_does_not_make_the_host_a_router),
		TEST(a_host_that_was_a_router_stays_one),
		TEST(two_daemons_share_a_host),
		TEST(the_first_packet_is_not_lost),
	};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
