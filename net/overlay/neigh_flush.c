/*
 * Flushes neighbour cache entries, for net_neighbours_flush().
 *
 * The entry of a removed container would otherwise stay cached for minutes, and connections to its
 * address would hang instead of failing.
 */
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <string.h>

#include "base/table/table.h"
#include "net/overlay/endpoint.h"
#include "net/kernel/netlink.h"

struct known {
	struct net_ip ip;
	int device;
};

struct forgetting {
	const struct net_ip *ips;
	size_t count;
	struct known *v; /* the cache entries found for `ips` */
	size_t n;
};

static int note(void *arg, const struct nlmsghdr *m)
{
	struct forgetting *f = arg;
	const struct nlattr *a[NDA_MAX + 1];
	const struct ndmsg *nd = nl_message(m, RTM_NEWNEIGH, sizeof *nd, a, NDA_MAX);
	struct net_ip ip;

	if (m == NULL)
		f->n = 0;
	if (!nd || (nd->ndm_state & (NUD_PERMANENT | NUD_NOARP)))
		return 0;
	ip = nl_ip(a[NDA_DST]);
	for (size_t i = 0; i < f->count; i++) {
		if (!net_ip_equal(&f->ips[i], &ip))
			continue;
		*LIST_ADD(f) = (struct known){ip, nd->ndm_ifindex};
		break;
	}
	return 0;
}

int net_neighbours_flush(int netns_fd, const struct net_ip *ips, size_t count, struct err *e)
{
	struct forgetting f = {.ips = ips, .count = count};
	struct ndmsg nd = {.ndm_family = AF_UNSPEC};
	auto_close int nl = -1;
	auto_batch b = NL_BATCH_INIT;
	int rc = nl_open(netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	nl_begin(&b, "list a container's neighbour entries", 0, RTM_GETNEIGH, 0, &nd, sizeof nd);
	nl_end(&b);
	rc = nl_dump(nl, &b, note, &f, e);
	for (size_t i = 0; rc == 0 && i < f.n; i++) {
		nd = (struct ndmsg){.ndm_family = f.v[i].ip.family, .ndm_ifindex = f.v[i].device};
		nl_begin(&b, "delete a container's neighbour entry", ENOENT, RTM_DELNEIGH, 0, &nd,
			 sizeof nd);
		nl_attr_ip(&b, NDA_DST, &f.v[i].ip);
		nl_end(&b);
		rc = nl_send_if_full(nl, &b, e);
	}
	free(f.v);
	return rc < 0 ? rc : nl_send(nl, &b, e);
}
