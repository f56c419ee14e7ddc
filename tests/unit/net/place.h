/*
 * The fixture for the bridge tests.
 *
 * It has a host, an external peer and the definitions of two bridges, built on world.h.
 */
#pragma once

#include "unit/net/world.h"

#include "net/bridge/bridge.h"
#include "net/overlay/endpoint.h"

struct place {
	int host, outside;
	struct net_host h;
};

#define ID_A "aaaaaaaaaaaabbbbbbbbbbbbccccccccccccddddddddddddeeeeeeeeeeee0001"
#define ID_B "bbbbbbbbbbbbaaaaaaaaaaaaccccccccccccddddddddddddeeeeeeeeeeee0002"

__attribute__((unused)) static struct place place_new(void)
{
	struct place p = {.host = world_netns(), .outside = world_netns()};

	p.h = (struct net_host){
		.netns_fd = p.host, .tag = "test1", .netns_dir = world_dir, .forward_guard = true};
	world_wire(p.host, p.outside, "192.0.2", 1500);
	world_run(p.host, "ip route add default via 192.0.2.2");
	return p;
}

__attribute__((unused)) static void place_done(struct place *p)
{
	close(p->host);
	close(p->outside);
}

__attribute__((unused)) static struct net_bridge bridge_a(void)
{
	return (struct net_bridge){.id = ID_A,
				   .name = "shoal0",
				   .ip4 = prefix_of("172.30.0.1/16"),
				   .icc = true,
				   .masquerade = true};
}

__attribute__((unused)) static struct net_bridge bridge_b(void)
{
	return (struct net_bridge){.id = ID_B,
				   .name = "br-bbbbbbbbbbbb",
				   .ip4 = prefix_of("172.31.0.1/16"),
				   .icc = true,
				   .masquerade = true};
}

__attribute__((unused)) static void bridge_make(struct place *p, const struct net_bridge *b)
{
	struct err e = ERR_INIT;

	assert_ok(net_bridge_create(&p->h, b, &e), &e);
}

/*
 * Creates a container on a bridge and returns its namespace. Its endpoint ID is `letter` repeated.
 */
__attribute__((unused)) static int container(struct place *p, const struct net_bridge *b,
					     char letter, const char *ip)
{
	struct net_segment s = {.bridge = b->name};
	struct err e = ERR_INIT;
	struct net_endpoint ep = {.ifname = "eth0",
				  .netns_fd = world_netns(),
				  .ip4 = prefix_of(ip),
				  .gateway4 = b->ip4.ip,
				  .isolated = !b->icc};
	char id[65];

	memset(id, letter, 64);
	id[64] = '\0';
	ep.id = id;
	if (b->internal)
		ep.gateway4.family = 0;
	assert_ok(net_endpoint_create(&p->h, &s, &ep, NULL, &e), &e);
	return ep.netns_fd;
}
