/*
 * Tests that macvlan devices left by a crash are completed or swept (net/overlay/lan.h).
 */
#include "unit/net/place.h"

#include "net/sweep.h"

static void what_a_crash_leaves_is_finished_or_swept(void **state)
{
	const struct net_segment s = {
		.bridge = "dm-1",
		.lan = {.kind = NET_LAN_MACVLAN, .parent = "dm-1", .closed = true}};
	const struct net_endpoint ep = {.id = ID_A,
					.ifname = "eth0",
					.netns_fd = world_netns(),
					.ip4 = prefix_of("10.1.0.2/24")};
	struct net_known known = {
		.endpoints = &ep.id, .endpoint_count = 1, .parents = &s.bridge, .parent_count = 1};
	struct place p = place_new();
	struct err e = ERR_INIT;

	assert_ok(net_endpoint_create(&p.h, &s, &ep, NULL, &e), &e);
	world_run(ep.netns_fd,
		  "ip link set eth0 down && ip link set eth0 name vethaaaaaaa alias ''");
	assert_ok(net_endpoint_create(&p.h, &s, &ep, NULL, &e), &e);
	world_hides(ep.netns_fd, "veth", "ip link");
	assert_ok(net_sweep(&p.h, &known, NULL, &e), &e);
	world_shows(ep.netns_fd, "10.1.0.2/24", "ip addr show eth0");
	known.endpoint_count = 0;
	assert_ok(net_sweep(&p.h, &known, NULL, &e), &e);
	world_hides(ep.netns_fd, "eth0", "ip link");
	world_shows(p.host, "dm-1", "ip link");
	known.parent_count = 0;
	assert_ok(net_sweep(&p.h, &known, NULL, &e), &e);
	world_hides(p.host, "dm-1", "ip link");
	close(ep.netns_fd);
	place_done(&p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(what_a_crash_leaves_is_finished_or_swept)};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
