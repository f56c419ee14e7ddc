/*
 * Flushes neighbour cache entries, for net_neighbours_flush().
 *
 * The entry of a removed container would otherwise stay cached for minutes, and connections to its
 * address would hang instead of failing.
 */
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <string.h>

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

static void forgetting_done(struct forgetting *f)
{
	free(f->v);
}

static int note(void *arg, const struct nlmsghdr *m)
{
	struct forgetting *f = arg;
	const struct nlattr *a[NDA_MAX + 1];
	size_t head = NLMSG_SPACE(sizeof(struct ndmsg));
	const struct ndmsg *nd;
	struct net_ip ip;

	if (m == NULL) {
		f->n = 0;
		return 0;
	}
	if (m->nlmsg_type != RTM_NEWNEIGH || m->nlmsg_len < head)
		return 0;
	nd = NLMSG_DATA(m);
	nl_parse((const char *)m + head, m->nlmsg_len - head, a, NDA_MAX);
	ip = nl_ip(a[NDA_DST]);
	if (nd->ndm_state & (NUD_PERMANENT | NUD_NOARP))
		return 0;
	for (size_t i = 0; i < f->count; i++) {
		if (!net_ip_equal(&f->ips[i], &ip))
			continue;
		f->v = xreallocarray(f->v, f->n + 1, sizeof *f->v);
		f->v[f->n++] = (struct known){ip, nd->ndm_ifindex};
		break;
	}
	return 0;
}

int net_neighbours_flush(int netns_fd, const struct net_ip *ips, size_t count, struct err *e)
{
	CLEANUP(forgetting_done) struct forgetting f = {.ips = ips, .count = count};
	struct ndmsg nd = {.ndm_family = AF_UNSPEC};
	auto_close int nl = -1;
	auto_batch b;
	int rc = nl_open(netns_fd, NETLINK_ROUTE, &nl, e);

	nl_batch_init(&b);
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
	return rc < 0 ? rc : nl_send(nl, &b, e);
}
