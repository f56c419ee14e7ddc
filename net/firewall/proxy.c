/*
 * The redirect rule for the PROXY protocol relay.
 */
#include "net/firewall/proxy.h"

#include "model/value/labels.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/firewall/nft.h"

#define PROXY_CHAIN "inet shoal_proxy incoming"
#define REUSE_KEY "ipv4/tcp_tw_reuse"
#define REUSE_ON_LOOPBACK 2 /* the kernel's default */

int net_proxy_redirect(int netns_fd, const char *ifname, const struct proxy_ports *ports,
		       struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_buf s = BUF_INIT(4096);
	int rc = link_name_check(ifname, e);

	if (rc < 0)
		return rc;
	buf_addf(&s,
		 "add table inet shoal_proxy\n"
		 "add chain " PROXY_CHAIN " { type nat hook prerouting priority dstnat; }\n"
		 "flush chain " PROXY_CHAIN "\n"
		 "add rule " PROXY_CHAIN " iifname \"%s\" fib daddr type local meta l4proto tcp",
		 ifname);
	for (size_t i = 0; i < ports->n; i++)
		buf_addf(&s, "%s %u", i == 0 ? " tcp dport {" : ",", ports->v[i]);
	buf_addf(&s, "%s redirect to :%d\n", ports->n > 0 ? " }" : "", PROXY_RELAY_PORT);
	rc = netns_enter(&visit, netns_fd, e);
	/*
	 * Otherwise TIME_WAIT sockets exhaust the relay's source ports at 470 connections per
	 * second.
	 */
	if (rc == 0 && sysctl_read(REUSE_KEY) == REUSE_ON_LOOPBACK)
		rc = sysctl_write(REUSE_KEY, "1", e);
	if (rc == 0)
		rc = nft_run(buf_text(&s), e);
	return rc < 0 ? err_wrap(e, "cannot redirect connections to the relay for " PROXY_LABEL)
		      : 0;
}
