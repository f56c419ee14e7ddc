/*
 * Static neighbour and forwarding entries for an endpoint. See binding.h.
 */
#include "net/policy/binding.h"

#include <errno.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>

#include "net/kernel/link.h"

static void binding_neighbours_write(struct nl_batch *batch, int bridge,
				     const struct net_binding *b, bool add)
{
	for (size_t i = 0; i < ARRAY_LEN(b->ip); i++) {
		const struct ndmsg nd = {.ndm_family = b->ip[i].family,
					 .ndm_ifindex = bridge,
					 .ndm_state = NUD_PERMANENT};

		if (!nd.ndm_family)
			continue;
		nl_begin(batch, "change an endpoint's neighbour entry", add ? 0 : ENOENT,
			 add ? RTM_NEWNEIGH : RTM_DELNEIGH, add ? NLM_F_CREATE | NLM_F_REPLACE : 0,
			 &nd, sizeof nd);
		nl_attr_ip(batch, NDA_DST, &b->ip[i]);
		if (add)
			nl_attr(batch, NDA_LLADDR, &b->mac, sizeof b->mac);
		nl_end(batch);
	}
}

/* Adds the entries if `name` is the port, and removes them if it is the bridge. */
static int binding_change(const struct net_host *h, const char *name, const struct net_binding *b,
			  bool add, struct err *e)
{
	struct ndmsg nd = {.ndm_family = AF_BRIDGE,
			   .ndm_state = NUD_NOARP,
			   .ndm_flags = NTF_MASTER | NTF_STICKY};
	auto_batch batch = NL_BATCH_INIT;
	auto_close int nl = -1;
	struct link link;
	int rc = nl_open(h->netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	rc = link_get(nl, name, &link, e);
	if (rc < 0)
		return rc == -ENODEV ? 0 : rc;
	if (add) {
		nd.ndm_ifindex = link.index;
		nl_begin(&batch, "add an endpoint's forwarding entry", 0, RTM_NEWNEIGH,
			 NLM_F_CREATE | NLM_F_REPLACE, &nd, sizeof nd);
		nl_attr(&batch, NDA_LLADDR, &b->mac, sizeof b->mac);
		nl_end(&batch);
	}
	binding_neighbours_write(&batch, add ? link.master : link.index, b, add);
	return nl_send(nl, &batch, e);
}

int net_binding_add(const struct net_host *h, const struct net_binding *b, struct err *e)
{
	return *b->port ? binding_change(h, b->port, b, true, e) : 0;
}

int net_binding_remove(const struct net_host *h, const char *bridge, const struct net_binding *b,
		       struct err *e)
{
	return *b->port ? binding_change(h, bridge, b, false, e) : 0;
}
