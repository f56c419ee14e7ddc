/*
 * Compares a network's endpoints with the ports of its bridge. See endpoint_drift.h.
 */
#include "net/overlay/endpoint_drift.h"

#include <string.h>

#include "net/firewall/hairpin.h"
#include "net/overlay/segment.h"

struct survey {
	const struct net_host *h;
	struct net_endpoint_state *v;
	size_t n;
	struct link *links; /* one for each endpoint; index 0 if it was not found */
};

static int id_order(const void *a, const void *b)
{
	return strcmp(a, b); /* the ID is the first member */
}

static int survey_take(void *arg, const struct link *l)
{
	struct survey *s = arg;
	const char *id = l ? link_alias_id(s->h, "endpoint", l->alias) : NULL;
	const struct net_endpoint_state *ep =
		id ? bsearch(id, s->v, s->n, sizeof *s->v, id_order) : NULL;

	if (ep)
		s->links[ep - s->v] = *l;
	return 0;
}

static bool survey_is_complete(const struct survey *s)
{
	for (size_t i = 0; i < s->n; i++)
		if (!s->links[i].index)
			return false;
	return true;
}

static void missing_note(struct net_endpoint_state *ep, struct net_drift *d)
{
	auto_free char *object = xasprintf("the interface of container %.12s", ep->container);

	ep->recreate = drift_found(d, object, "is missing");
}

/* ---- veth pairs ---- */

static int port_check(const struct net_endpoint_state *ep, int nl, const struct link *bridge,
		      unsigned mtu, struct link *l, struct net_drift *d, struct err *e)
{
	const bool isolated = ep->isolated && l->group != HAIRPIN_GROUP;
	const size_t known = d->found.n;
	char name[NET_IFNAME_MAX];
	auto_free char *object = NULL;
	struct link_want want = {.name = name, .master = bridge->index};
	auto_batch b = NL_BATCH_INIT;
	int rc;

	net_endpoint_name(ep->id, name);
	want.label = object = xasprintf("interface %s of container %.12s", name, ep->container);
	want.mtu = mtu || l->mtu >= bridge->mtu ? mtu : bridge->mtu;
	rc = drift_link_compare(d, nl, &want, l, e);
	if (rc < 0 || (l->isolated == isolated && (l->hairpin || !ep->hairpin)))
		return MIN_OF(rc, 0);
	if (rc == 0 && (d->found.n > known || !drift_found(d, object, "has other bridge options")))
		return 0;
	link_port_set(&b, "set up an endpoint's bridge port", l->index, NULL, isolated,
		      ep->hairpin);
	return nl_send(nl, &b, e);
}

static int pairs_check(struct survey *s, const struct net_segment *segment, unsigned mtu,
		       struct net_drift *d, struct err *e)
{
	auto_segment seg = SEGMENT_INIT;
	struct link bridge = {0};
	int rc = segment_open(s->h, segment, &seg, e);

	if (rc == 0)
		rc = link_get(seg.nl, segment->bridge ? segment->bridge : OVERLAY_BRIDGE, &bridge,
			      e);
	if (rc == -ENOENT || rc == -ENODEV || (rc == 0 && strcmp(bridge.kind, "bridge") != 0))
		return 0;
	if (rc == 0)
		rc = link_each_port(seg.nl, bridge.index, survey_take, s, e);
	if (rc == 0 && !survey_is_complete(s))
		rc = link_each(seg.nl, survey_take, s, e);
	for (size_t i = 0; rc == 0 && i < s->n; i++) {
		if (s->links[i].index)
			rc = port_check(&s->v[i], seg.nl, &bridge, mtu, &s->links[i], d, e);
		else
			missing_note(&s->v[i], d);
	}
	return rc;
}

/* ---- macvlan and ipvlan devices, which the kernel deletes with their parent ---- */

static int parent_check(const struct net_host *h, const struct net_lan *lan, struct net_drift *d,
			struct err *e)
{
	auto_free char *object = xasprintf("parent interface %s", lan->parent);
	auto_close int nl = -1;
	struct link parent = {0};
	int rc = nl_open(h->netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc == 0)
		rc = link_get(nl, lan->parent, &parent, e);
	if (rc < 0 && rc != -ENODEV)
		return rc;
	if (rc == 0 && ((parent.flags & IFF_UP) || !link_alias_id(h, "parent", parent.alias)))
		return 0;
	if (!drift_found(d, object, "is %s", rc == 0 ? "down" : "missing"))
		return rc;
	return net_lan_create(h, lan, false, e);
}

static int devices_check(struct survey *s, const struct net_lan *lan, struct net_drift *d,
			 struct err *e)
{
	int rc = parent_check(s->h, lan, d, e);

	for (size_t i = 0; rc == 0 && i < s->n; i++) {
		auto_close int nl = -1;

		rc = nl_open(s->v[i].netns_fd, NETLINK_ROUTE, &nl, e);
		if (rc == 0)
			rc = link_each(nl, survey_take, s, e);
		if (rc == 0 && !s->links[i].index)
			missing_note(&s->v[i], d);
	}
	return rc == -ENODEV ? 0 : rc;
}

int net_endpoints_check(const struct net_host *h, const struct net_segment *s, unsigned mtu,
			struct net_endpoint_state *v, size_t n, struct net_drift *d, struct err *e)
{
	auto_free struct link *links = xcalloc(n + 1, sizeof *links);
	struct survey survey = {h, v, n, links};

	if (n == 0)
		return 0;
	qsort(v, n, sizeof *v, id_order);
	return s->lan.kind ? devices_check(&survey, &s->lan, d, e)
			   : pairs_check(&survey, s, mtu, d, e);
}
