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
	if (add && !link.master)
		return 0;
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

static int permanent_neighbour_check(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[NDA_MAX + 1];
	const struct ndmsg *nd = nl_message(m, RTM_NEWNEIGH, sizeof *nd, a, NDA_MAX);

	(void)arg;
	return nd && (nd->ndm_state & NUD_PERMANENT) ? 0 : -ENOENT;
}

/* Returns -ENOENT if a neighbour entry is missing or dynamic. */
static int binding_neighbours_find(int nl, int bridge, const struct net_binding *b, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(b->ip); i++) {
		const struct ndmsg nd = {.ndm_family = b->ip[i].family, .ndm_ifindex = bridge};
		auto_batch batch = NL_BATCH_INIT;

		if (!nd.ndm_family)
			continue;
		nl_begin(&batch, "read an endpoint's neighbour entry", 0, RTM_GETNEIGH, 0, &nd,
			 sizeof nd);
		nl_attr_ip(&batch, NDA_DST, &b->ip[i]);
		nl_end(&batch);
		rc = nl_get(nl, &batch, permanent_neighbour_check, NULL, e);
	}
	return rc;
}

static int bindings_compare(const struct net_host *h, const char *bridge,
			    const struct net_binding *v, size_t n, struct net_drift *d,
			    struct err *e)
{
	auto_free char *object = xasprintf("a static neighbour entry on %s", bridge);
	auto_close int nl = -1;
	struct link link = {0};
	int rc = nl_open(h->netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc == 0)
		rc = link_get(nl, bridge, &link, e);
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = binding_neighbours_find(nl, link.index, &v[i], e);
	if (rc == -ENOENT)
		(void)drift_found(d, object, "is missing");
	return rc == -ENOENT ? 0 : rc;
}

int net_bindings_check(const struct net_host *h, const char *bridge, const struct net_binding *v,
		       size_t n, struct net_drift *d, struct err *e)
{
	int rc = d->thorough && !d->found.n ? bindings_compare(h, bridge, v, n, d, e) : 0;
	bool repaired = false;

	LIST_EACH (finding, &d->found)
		repaired |= finding->repaired;
	for (size_t i = 0; rc == 0 && repaired && i < n; i++)
		rc = net_binding_add(h, &v[i], e);
	return rc;
}
