/*
 * Sets up and releases bridges that the operator created.
 */
#include "net/bridge/borrow.h"

#include "net/kernel/link.h"
#include "net/kernel/netns.h"

int borrow_find(const struct net_bridge *b, int nl, int *ret_index, struct err *e)
{
	auto_free char *ip6_off = xasprintf("ipv6/conf/%s/disable_ipv6", b->name);
	struct link l;
	int rc = link_get(nl, b->name, &l, e);

	if (rc == -ENODEV || (rc == 0 && !link_is_foreign_bridge(&l)))
		return err_set(e, -ENODEV,
			       "the host bridge on which the network was created no longer exists; "
			       "recreate the bridge or remove the network");
	if (rc < 0)
		return rc;
	if (b->mtu > l.mtu)
		return err_set(e, -EINVAL,
			       "MTU %u is too large for %s, whose MTU is %u; lower the network's "
			       "MTU or raise the bridge's",
			       b->mtu, b->name, l.mtu);
	if (bridge_address(b, 1).ip.family && sysctl_read(ip6_off) != 0)
		return err_set(e, -EINVAL,
			       "IPv6 is disabled on %s; enable it (disable_ipv6=0) or omit --ipv6",
			       b->name);
	*ret_index = l.index;
	return 0;
}

int borrow_raise(const struct net_bridge *b, int nl, int index, struct err *e)
{
	auto_batch batch = NL_BATCH_INIT;
	int rc;

	link_set_begin(&batch, "bring up a bridge", index, b->name, IFF_UP);
	nl_end(&batch);
	rc = nl_send(nl, &batch, e);
	for (int at = 0; rc == 0 && at < 2; at++) {
		const struct net_prefix address = bridge_address(b, at);

		if (!b->addressed[at])
			rc = link_addr_lend(nl, index, &address, true, e);
	}
	return rc;
}

int borrow_return(const struct net_bridge *b, int nl, struct err *e)
{
	struct link l;
	int rc = link_get(nl, b->name, &l, e);

	if (rc < 0 || !link_is_foreign_bridge(&l))
		return rc == -ENODEV ? 0 : rc;
	rc = ports_loopback_close(b->name, e);
	for (int at = 0; rc == 0 && at < 2; at++)
		rc = link_addr_lend(nl, l.index, at ? &b->ip6 : &b->ip4, false, e);
	return rc;
}
