/*
 * Changes the MTU of endpoints whose containers are running. See net_overlay_endpoints_fit().
 *
 * A bridge silently drops a frame that is too large for the receiving port, so all endpoints of an
 * overlay must agree on the MTU.
 */
#include <fcntl.h>
#include <linux/if_link.h>
#include <string.h>

#include "net/overlay/overlay.h"
#include "net/overlay/segment.h"

static int mtu_set(int nl, int index, unsigned mtu, struct err *e)
{
	auto_batch b = NL_BATCH_INIT;

	link_set_begin(&b, "set an endpoint's MTU", index, NULL, 0);
	nl_attr_u32(&b, IFLA_MTU, mtu);
	nl_end(&b);
	return nl_send(nl, &b, e);
}

/* Finds the container's side by its index, because the container may have renamed it. */
static int inner_fit(const struct net_overlay_member *m, const struct link *outer, unsigned mtu,
		     struct err *e)
{
	auto_free char *path = xasprintf("/proc/%lld/ns/net", (long long)m->pid);
	auto_close int opened = m->netns_fd < 0 ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	auto_close int nl = -1;
	struct link inner = {0};
	int rc;

	if (m->netns_fd < 0 && opened < 0)
		return -ENODEV;
	rc = nl_open(opened >= 0 ? opened : m->netns_fd, NETLINK_ROUTE, &nl, e);
	if (rc == 0)
		rc = link_get_index(nl, outer->peer, &inner, e);
	if (rc < 0)
		return rc;
	if (strcmp(inner.kind, "veth") != 0 || inner.peer != outer->index)
		return -ENODEV;
	return mtu_set(nl, inner.index, mtu, e);
}

/* The host's side goes last, so that it tells the next daemon whether the change is complete. */
static int member_fit(int nl, const struct net_overlay_member *m, unsigned mtu, struct err *e)
{
	struct link outer;
	int rc = link_get(nl, m->port, &outer, e);

	if (rc == 0 && outer.mtu == mtu)
		return 0;
	if (rc == 0)
		rc = inner_fit(m, &outer, mtu, e);
	if (rc == 0)
		rc = mtu_set(nl, outer.index, mtu, e);
	return rc == -ENODEV ? 0 : rc; /* it is not connected yet, or no longer */
}

int net_overlay_endpoints_fit(const struct net_host *h, const char *id,
			      const struct net_overlay_member *members, size_t count, unsigned mtu,
			      struct err *e)
{
	auto_segment seg = SEGMENT_INIT;
	int rc = count ? segment_open(h, &(struct net_segment){.overlay = id}, &seg, e) : 0;

	for (size_t i = 0; i < count && rc == 0; i++)
		rc = member_fit(seg.nl, &members[i], mtu, e);
	return rc < 0 ? err_wrap(e, "cannot change the containers' MTU to %u", mtu) : 0;
}
