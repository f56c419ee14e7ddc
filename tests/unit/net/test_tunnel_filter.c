/*
 * Tests the tunnel filter (net/overlay/tunnel_filter.h) with the largest swarm, in both families.
 */
#include "unit/net/world.h"

#include "base/limits/network/balancer.h"
#include "net/kernel/raw_udp.h"
#include "net/overlay/tunnel_filter.h"
#include "net/overlay/tunnel_probe.h"

static void the_largest_swarm_fits_and_is_replaced(const char *local)
{
	const struct net_host h = {.netns_fd = world_netns(), .tag = "a", .netns_dir = world_dir};
	struct net_tunnel_filter all = {.local = ip_of(local)}, few;
	const unsigned size = net_ip_size(all.local.family);
	struct net_ips refused = {0};
	struct err e = ERR_INIT;

	for (uint32_t vni = 4095; vni < 4095 + 200; vni++)
		*LIST_ADD(&all.vnis) = vni;
	for (unsigned i = 0; i < LIMIT_MESH_NODES; i++) {
		struct net_prefix *p = LIST_ADD(&all.sources);

		*p = (struct net_prefix){all.local, (uint8_t)(8 * size)};
		p->ip.b[size - 2] = (uint8_t)(i >> 8);
		p->ip.b[size - 1] = (uint8_t)i;
	}
	few = all;
	few.vnis.n = few.sources.n = 1;
	assert_false(net_tunnel_filter_is_installed(&h, &few));
	assert_ok(net_tunnel_filter_set(&h, &all, &e), &e);
	few.additive = true;
	assert_ok(net_tunnel_filter_set(&h, &few, &e), &e);
	assert_true(net_tunnel_filter_is_installed(&h, &all));
	few.additive = false;
	assert_ok(net_tunnel_filter_set(&h, &few, &e), &e);
	assert_true(net_tunnel_filter_is_installed(&h, &few));
	assert_false(net_tunnel_filter_is_installed(&h, &all));
	few.vnis.n = 2;
	assert_false(net_tunnel_filter_is_installed(&h, &few));
	assert_ok(net_tunnel_filter_refused(&h, &refused, &e), &e);
	assert_int_equal(refused.n, 0);
	few.vnis.n = 0;
	assert_ok(net_tunnel_filter_set(&h, &few, &e), &e);
	assert_int_equal(net_tunnel_filter_refused(&h, &refused, &e), -ENOENT);
	net_tunnel_filter_done(&all);
}

static void over_ipv4(void **state)
{
	the_largest_swarm_fits_and_is_replaced("10.1.0.1");
}

static void over_ipv6(void **state)
{
	the_largest_swarm_fits_and_is_replaced("fd00::1");
}

#define LIST_NODES "nft list set inet shoal_a_tunnels nodes4"

static void single_addresses_come_and_go(void **state)
{
	const struct net_host h = {.netns_fd = world_netns(), .tag = "a", .netns_dir = world_dir};
	const struct net_tunnel_change changes[] = {
		{ip_of("10.1.0.2"), true}, {ip_of("10.1.0.3"), true},  {ip_of("10.1.0.3"), false},
		{ip_of("10.1.0.3"), true}, {ip_of("10.1.0.4"), false}, {ip_of("10.1.0.1"), false},
		{ip_of("fd00::2"), true},  {ip_of("10.1.0.2"), false}};
	struct net_tunnel_filter f = {.local = ip_of("10.1.0.1"), .additive = true};
	struct err e = ERR_INIT;

	*LIST_ADD(&f.vnis) = 4097;
	assert_int_equal(net_tunnel_filter_change(&h, &f, changes, 1, &e), -ENOENT);
	e = (struct err)ERR_INIT;
	assert_ok(net_tunnel_filter_set(&h, &f, &e), &e);
	assert_ok(net_tunnel_filter_change(&h, &f, changes, ARRAY_LEN(changes), &e), &e);
	world_shows(h.netns_fd, "10.1.0.2", LIST_NODES);
	f.additive = false;
	assert_ok(net_tunnel_filter_change(&h, &f, changes, ARRAY_LEN(changes), &e), &e);
	world_shows(h.netns_fd, "{ 10.1.0.1, 10.1.0.3 }", LIST_NODES);
	net_tunnel_filter_done(&f);
}

static void assert_probe_from(int fd, const struct net_ip *source)
{
	struct tunnel_probe p;

	assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, WORLD_WAIT_MS), 1);
	assert_int_equal(tunnel_probe_receive(fd, AF_INET, &p), 0);
	assert_true(net_ip_equal(&p.source, source));
}

/* If an overlay has the probes' VNI, diverting them must not open it to other hosts. */
static void probes_are_diverted_only_after_the_filter_has_admitted_them(void **state)
{
	const struct net_host h = {.netns_fd = world_netns(), .tag = "a", .netns_dir = world_dir};
	const struct net_ip node = ip_of("127.0.0.2"), stranger = ip_of("127.0.0.3");
	const struct tunnel_probe probe = {.to = "self"};
	struct net_tunnel_filter f = {.local = ip_of("127.0.0.1")};
	auto_close int diverted = -1, from_node = -1, from_stranger = -1;
	struct err e = ERR_INIT;

	world_run(h.netns_fd, "ip link set lo up");
	diverted = tunnel_probe_open(&h, "self", TUNNEL_PROBE_DIVERTED, false, NULL);
	from_node = tunnel_probe_open(&h, "node", &node, false, NULL);
	from_stranger = tunnel_probe_open(&h, "stranger", &stranger, false, NULL);
	assert_int_equal(raw_udp_mute(from_node, &node), 0);
	*LIST_ADD(&f.sources) = (struct net_prefix){node, 32};
	*LIST_ADD(&f.vnis) = 4097;
	assert_ok(net_tunnel_filter_set(&h, &f, &e), &e);
	tunnel_probe_send(&h, from_node, &f.local, &probe);
	assert_probe_from(diverted, &node);
	tunnel_probe_send(&h, from_stranger, &f.local, &probe);
	assert_probe_from(diverted, &stranger);

	*LIST_ADD(&f.vnis) = TUNNEL_PROBE_VNI >> 8;
	assert_ok(net_tunnel_filter_set(&h, &f, &e), &e);
	tunnel_probe_send(&h, from_stranger, &f.local, &probe);
	tunnel_probe_send(&h, from_node, &f.local, &probe);
	assert_probe_from(diverted, &node);
	net_tunnel_filter_done(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(over_ipv4),
		TEST(over_ipv6),
		TEST(single_addresses_come_and_go),
		TEST(probes_are_diverted_only_after_the_filter_has_admitted_them),
	};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
