/*
 * Compares a task's listeners with its route. See path_probe.h.
 */
#include "net/path_probe.h"

#include "base/log.h"
#include "net/firewall/nft.h"
#include "net/kernel/netns.h"
#include "net/reach.h"

#define CONNECT_MS 100 /* the task is on this host */

static bool listener_is_on_path(const struct net_path_probe *p, const struct net_socket *s)
{
	return net_socket_is_everywhere(s) || net_ip_equal(&s->ip, &p->ip);
}

/* Keeps the listener that comes closest to serving the route. */
static void listener_compare(void *arg, const struct net_socket *s)
{
	struct net_path_probe *p = arg;
	enum net_path_state state = NET_PATH_OPEN;

	if (s->port != p->port)
		state = net_ip_is_loopback(&s->ip) ? NET_PATH_SILENT : NET_PATH_OTHER_PORT;
	else if (s->ip.family != AF_INET || net_ip_is_loopback(&s->ip))
		state = NET_PATH_OTHER_ADDRESS;
	if (state > p->state || (state == NET_PATH_OPEN && listener_is_on_path(p, s))) {
		p->state = state;
		p->listener = *s;
	}
}

/*
 * Rewrites the proxy's packets for the listener's address, and its replies back. The rules keep no
 * state, because a network policy turns connection tracking off. They enclose all other rules.
 */
static int path_extend(int netns_fd, const struct net_path_probe *p, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	char gateway[NET_IP_TEXT], ip[NET_IP_TEXT], listener[NET_IP_TEXT];
	auto_free char *script = NULL, *table = xasprintf("ip shoal_path_%u", p->port);
	int rc = netns_enter(&visit, netns_fd, e);

	if (rc < 0)
		return rc;
	net_ip_format(&p->gateway, gateway);
	net_ip_format(&p->ip, ip);
	net_ip_format(&p->listener.ip, listener);
	script = xasprintf("add table %s\nflush table %s\ntable %s {\n"
			   "chain request { type filter hook prerouting priority -400;\n"
			   "  ip saddr %s ip daddr %s tcp dport %u ip daddr set %s; }\n"
			   "chain reply { type filter hook postrouting priority 400;\n"
			   "  ip daddr %s ip saddr %s tcp sport %u ip saddr set %s; }\n}\n",
			   table, table, table, gateway, ip, p->port, listener, gateway, listener,
			   p->port, ip);
	return nft_run(script, e);
}

int net_path_probe(int host_netns_fd, int netns_fd, struct net_path_probe *p, struct err *e)
{
	struct net_reach reach = {
		.kind = NET_REACH_TCP, .netns_fd = host_netns_fd, .to = p->ip, .port = p->port};
	struct err why = ERR_INIT;
	int rc = net_listeners_each(netns_fd, listener_compare, p, e);

	if (rc < 0)
		return rc;
	if (p->state == NET_PATH_OPEN) {
		if (listener_is_on_path(p, &p->listener) || path_extend(netns_fd, p, &why) == 0)
			return 0;
		log_warn("cannot forward the proxy's connections within a task: %s",
			 err_text(&why));
		p->state = NET_PATH_OTHER_ADDRESS;
	} else if (p->connects) {
		net_reach_all(&reach, 1, CONNECT_MS);
		if (reach.result == 0)
			p->state = NET_PATH_OPEN;
	}
	return 0;
}
