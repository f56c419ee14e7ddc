/*
 * Creates a network namespace that a container can join. See netns_create.h.
 */
#include "net/kernel/netns_create.h"

#include <linux/netlink.h>

#include "net/kernel/link.h"
#include "net/kernel/netns.h"

int netns_create(struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_batch b = NL_BATCH_INIT;
	auto_close int nl = -1;
	int rc = netns_enter_new(&visit, e);

	if (rc == 0)
		rc = nl_open(-1, NETLINK_ROUTE, &nl, e);
	if (rc < 0)
		return rc;
	link_set_begin(&b, "bring up the loopback interface", 0, "lo", IFF_UP);
	nl_end(&b);
	rc = nl_send(nl, &b, e);
	return rc < 0 ? rc : netns_self(e);
}
