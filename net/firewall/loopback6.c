/*
 * Manages the route for the placeholder address of ::1.
 */
#include "net/firewall/loopback6.h"

#include <linux/rtnetlink.h>

#include "net/kernel/link.h"

int loopback6_allow(const char *device, bool on, struct err *e)
{
	struct net_ip placeholder = {0};
	struct rtmsg rt = {.rtm_family = AF_INET6,
			   .rtm_dst_len = 128,
			   .rtm_table = RT_TABLE_LOCAL,
			   .rtm_protocol = RTPROT_BOOT,
			   .rtm_type = RTN_LOCAL};
	auto_close int nl = -1;
	auto_batch b = NL_BATCH_INIT;
	struct link l;
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	rc = link_get(nl, device, &l, e);
	if (rc < 0)
		return err_code(e, rc, "cannot find network interface %s", device);
	if (on)
		nl_begin(&b, "add the route for replies to ::1", EEXIST, RTM_NEWROUTE, NLM_F_CREATE,
			 &rt, sizeof rt);
	else
		nl_begin(&b, "remove the route for replies to ::1", ESRCH, RTM_DELROUTE, 0, &rt,
			 sizeof rt);
	(void)net_ip_parse(LOOPBACK6_PLACEHOLDER, &placeholder);
	nl_attr_ip(&b, RTA_DST, &placeholder);
	nl_attr_u32(&b, RTA_OIF, (uint32_t)l.index);
	nl_end(&b);
	return nl_send(nl, &b, e);
}
