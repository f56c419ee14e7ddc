/*
 * Finds the interfaces that own the host's addresses, for ports that are published on only some.
 */
#include <linux/rtnetlink.h>
#include <string.h>

#include "net/balance/mesh.h"
#include "net/kernel/link.h"

static int address_take(void *arg, const struct nlmsghdr *m)
{
	const size_t size = NLMSG_SPACE(sizeof(struct ifaddrmsg));
	const struct nlattr *a[IFA_MAX + 1];
	struct net_link_addresses *all = arg;
	const struct ifaddrmsg *head;

	if (!m)
		all->n = 0;
	if (!m || m->nlmsg_type != RTM_NEWADDR || m->nlmsg_len < size)
		return 0;
	head = NLMSG_DATA(m);
	nl_parse((const char *)m + size, m->nlmsg_len - size, a, IFA_MAX);
	*LIST_ADD(all) =
		(struct net_link_address){.ip = nl_ip(a[IFA_LOCAL] ? a[IFA_LOCAL] : a[IFA_ADDRESS]),
					  .index = (int)head->ifa_index};
	return 0;
}

/* No packet arrives through the loopback or a dummy link, so their addresses serve all links. */
static bool receives(const struct link *l)
{
	return !(l->flags & IFF_LOOPBACK) && strcmp(l->kind, "dummy") != 0 &&
	       link_name_check(l->name, NULL) == 0;
}

int net_link_addresses(struct net_link_addresses *ret, struct err *e)
{
	const struct ifaddrmsg head = {0};
	auto_close int nl = -1;
	auto_batch b = {0};
	struct link l = {0};
	size_t n = 0;
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	nl_batch_init(&b);
	nl_begin(&b, "list the host's addresses", 0, RTM_GETADDR, 0, &head, sizeof head);
	nl_end(&b);
	rc = nl_dump(nl, &b, address_take, ret, e);
	LIST_EACH (a, ret) {
		if ((l.index != a->index && link_get_index(nl, a->index, &l, NULL) < 0) ||
		    !receives(&l))
			continue;
		memcpy(a->device, l.name, sizeof a->device);
		ret->v[n++] = *a;
	}
	ret->n = n;
	return rc;
}
