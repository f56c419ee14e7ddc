/*
 * macvlan and ipvlan parents and devices, as declared in lan.h and lan_device.h.
 */
#include "net/overlay/lan.h"

#include <linux/if_link.h>
#include <stdio.h>
#include <string.h>

#include "base/file.h"
#include "net/overlay/lan_device.h"
#include "net/kernel/netns.h"

#define VLAN_ID_MAX 4094

/* ---- The parent interface ---- */

/* Resolves a name such as "eth0.10" into the interface eth0 and the VLAN ID 10. */
static int vlan_read(int nl, const char *name, struct link *ret, uint16_t *ret_id, struct err *e)
{
	const char *dot = strrchr(name, '.');
	auto_free char *below = xstrndup(name, dot ? (size_t)(dot - name) : strlen(name));
	unsigned long id;
	char *end;
	int rc = link_get(nl, below, ret, e);

	if (rc == -ENODEV || !dot)
		return err_set(
			e, -EINVAL,
			"this host has no interface %s; choose another parent with -o parent=",
			below);
	if (rc < 0)
		return rc;
	id = strtoul(dot + 1, &end, 10);
	if (*end || id < 1 || id > VLAN_ID_MAX)
		return err_set(e, -EINVAL, "parent %s does not end in a VLAN ID from 1 to %d", name,
			       VLAN_ID_MAX);
	*ret_id = (uint16_t)id;
	return 0;
}

/* An unconnected parent is a bridge without ports, because not every kernel has dummy devices. */
static int parent_make(const struct net_host *h, const struct net_lan *l, int nl, struct err *e)
{
	char alias[LINK_ALIAS_MAX];
	struct link below = {0};
	uint16_t id = 0;
	auto_batch b = NL_BATCH_INIT;
	int rc = l->closed ? 0 : vlan_read(nl, l->parent, &below, &id, e);

	if (rc < 0)
		return rc;
	link_add_begin(&b, "create a parent interface", EEXIST, l->parent);
	if (id)
		nl_attr_u32(&b, IFLA_LINK, (uint32_t)below.index);
	else if (l->mtu)
		nl_attr_u32(&b, IFLA_MTU, l->mtu);
	nl_nest(&b, IFLA_LINKINFO);
	nl_attr_str(&b, IFLA_INFO_KIND, id ? "vlan" : "bridge");
	if (id) {
		nl_nest(&b, IFLA_INFO_DATA);
		nl_attr_u16(&b, IFLA_VLAN_ID, id);
		nl_unnest(&b);
	}
	nl_unnest(&b);
	nl_end(&b);
	link_alias(h, "parent", l->parent, alias);
	link_set_begin(&b, "set a parent interface's alias", 0, l->parent, 0);
	nl_attr(&b, IFLA_IFALIAS, alias, strlen(alias));
	nl_end(&b);
	rc = nl_send(nl, &b, e);
	if (rc == -EOPNOTSUPP && id)
		return err_set(
			e, rc,
			"cannot create %s: this kernel does not support VLANs (module 8021q)",
			l->parent);
	return rc;
}

/* Disables IPv6 first, so that the host takes no address or default router from that LAN. */
static int parent_raise(const struct net_host *h, int nl, const struct link *parent, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_batch b = NL_BATCH_INIT;
	int rc = netns_enter(&visit, h->netns_fd, e);

	if (rc == 0)
		rc = link_ip6_set(parent->name, false, e);
	if (rc < 0)
		return rc;
	link_set_begin(&b, "bring up a parent interface", parent->index, parent->name, IFF_UP);
	nl_end(&b);
	return nl_send(nl, &b, e);
}

static int parent_get(const struct net_host *h, const struct net_lan *l, int nl, struct link *ret,
		      struct err *e)
{
	int rc = link_name_check(l->parent, e);

	if (rc < 0)
		return rc;
	rc = link_get(nl, l->parent, ret, e);
	if (rc == -ENODEV) {
		rc = parent_make(h, l, nl, e);
		if (rc < 0)
			return rc;
		rc = link_get(nl, l->parent, ret, e);
	}
	if (rc < 0)
		return err_code(e, rc, "cannot look up parent interface %s", l->parent);
	if (l->mtu > ret->mtu)
		return err_set(e, -EINVAL,
			       "MTU %u is too large for %s, whose MTU is %u; lower the network's "
			       "MTU or raise the parent's",
			       l->mtu, l->parent, ret->mtu);
	if (!(ret->flags & IFF_UP) && link_alias_id(h, "parent", ret->alias))
		return parent_raise(h, nl, ret, e);
	return 0;
}

int net_lan_remove(const struct net_host *h, const struct net_lan *l, struct err *e)
{
	auto_close int nl = -1;
	struct link parent;
	int rc = nl_open(h->netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	rc = link_get(nl, l->parent, &parent, e);
	if (rc < 0)
		return rc == -ENODEV ? 0 : rc;
	return link_alias_id(h, "parent", parent.alias) ? link_delete(nl, &parent.index, 1, e) : 0;
}

/* ---- Containers' devices ---- */

static const char *kind_name(const struct net_lan *l)
{
	return l->kind == NET_LAN_MACVLAN ? "macvlan" : "ipvlan";
}

static void add_kind(struct nl_batch *b, const struct net_lan *l)
{
	static const uint32_t modes[] = {MACVLAN_MODE_BRIDGE, MACVLAN_MODE_PRIVATE,
					 MACVLAN_MODE_VEPA, MACVLAN_MODE_PASSTHRU};
	static const uint16_t layers[] = {IPVLAN_MODE_L2, IPVLAN_MODE_L3, IPVLAN_MODE_L3S};
	static const uint16_t flags[] = {0, IPVLAN_F_PRIVATE, IPVLAN_F_VEPA, 0};

	nl_nest(b, IFLA_LINKINFO);
	nl_attr_str(b, IFLA_INFO_KIND, kind_name(l));
	nl_nest(b, IFLA_INFO_DATA);
	if (l->kind == NET_LAN_MACVLAN) {
		nl_attr_u32(b, IFLA_MACVLAN_MODE, modes[l->mode]);
	} else {
		nl_attr_u16(b, IFLA_IPVLAN_MODE, layers[l->layer]);
		nl_attr_u16(b, IFLA_IPVLAN_FLAGS, flags[l->mode]);
	}
	nl_unnest(b);
	nl_unnest(b);
}

static int device_refused(const struct net_lan *l, int code, struct err *e)
{
	if (code == -EOPNOTSUPP)
		return err_set(e, code,
			       "this kernel does not support %s devices; use another driver",
			       kind_name(l));
	if (code == -EBUSY)
		return err_set(
			e, -EINVAL,
			"%s belongs to a bridge or bond, or is already used by a driver other than "
			"%s; use the bridge or bond as the parent, or choose another interface",
			l->parent, kind_name(l));
	if (code == -EINVAL)
		return err_set(e, code,
			       "%s does not accept a %s device: the parent must be an Ethernet "
			       "interface, and passthru mode allows only one container",
			       l->parent, kind_name(l));
	return code;
}

/* `nl` is a socket in the host's namespace. `mac` may be NULL. */
static int device_add(const struct net_lan *l, int nl, int parent, int netns_fd, const char *name,
		      const struct net_mac *mac, struct err *e)
{
	auto_batch b = NL_BATCH_INIT;

	link_add_begin(&b, "create a device on a parent interface", 0, name);
	nl_attr_u32(&b, IFLA_LINK, (uint32_t)parent);
	nl_attr_u32(&b, IFLA_NET_NS_FD, (uint32_t)netns_fd);
	if (mac && !net_lan_shares_mac(l))
		nl_attr(&b, IFLA_ADDRESS, mac, sizeof *mac);
	add_kind(&b, l);
	nl_end(&b);
	return device_refused(l, nl_send(nl, &b, e), e);
}

/*
 * A device is created under a temporary name, because some kernels check a name like "eth0" against
 * the host's namespace. It then gets its final name and its alias in one request.
 */
struct device {
	char first_name[NET_IFNAME_MAX];
	char alias[LINK_ALIAS_MAX];
	int index; /* 0: does not exist */
	bool named;
};

static int device_take(void *arg, const struct link *l)
{
	struct device *d = arg;

	if (l && (strcmp(l->alias, d->alias) == 0 || strcmp(l->name, d->first_name) == 0)) {
		d->index = l->index;
		d->named = *l->alias != '\0';
	}
	return 0;
}

static int device_find(const struct net_host *h, int nl, const char *id, struct device *ret,
		       struct err *e)
{
	*ret = (struct device){0};
	net_endpoint_name(id, ret->first_name);
	link_alias(h, "endpoint", id, ret->alias);
	return link_each(nl, device_take, ret, e);
}

static int device_delete(const struct net_host *h, int netns_fd, const char *id, struct err *e)
{
	auto_close int nl = -1;
	struct device d;
	int rc = nl_open(netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	rc = device_find(h, nl, id, &d, e);
	return rc < 0 || !d.index ? rc : link_delete(nl, &d.index, 1, e);
}

static int device_try(const struct net_host *h, const struct net_lan *l, int nl, int parent,
		      struct err *e)
{
	static const char id[] = "trial";
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int netns = -1;
	char name[NET_IFNAME_MAX];
	int rc = netns_enter_new(&visit, e);

	if (rc < 0)
		return rc;
	netns = netns_self(e);
	if (netns < 0)
		return netns;
	net_endpoint_name(id, name);
	rc = device_add(l, nl, parent, netns, name, NULL, e);
	return rc < 0 ? rc : device_delete(h, netns, id, e);
}

int net_lan_create(const struct net_host *h, const struct net_lan *l, bool try_it, struct err *e)
{
	auto_close int nl = -1;
	struct link parent = {0};
	int rc = nl_open(h->netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc == 0)
		rc = parent_get(h, l, nl, &parent, e);
	return rc < 0 || !try_it ? rc : device_try(h, l, nl, parent.index, e);
}

static char *kept_path(const struct net_host *h, const char *id)
{
	return xasprintf("%s/" LAN_KEPT "%s", h->netns_dir, id);
}

static int namespace_keep(const struct net_host *h, const struct net_endpoint *ep, struct err *e)
{
	auto_free char *path = kept_path(h, ep->id);
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = dir_make(h->netns_dir, 0700, e);

	if (rc == 0)
		rc = netns_drop(path, e);
	if (rc == 0)
		rc = netns_enter(&visit, ep->netns_fd, e);
	return rc < 0 ? rc : netns_keep_own(path, e);
}

int lan_device_create(const struct net_host *h, const struct net_lan *l,
		      const struct net_endpoint *ep, const struct net_mac *mac, int nl_inner,
		      struct err *e)
{
	auto_close int nl = -1;
	struct link parent = {0};
	struct device d;
	auto_batch b = NL_BATCH_INIT;
	int rc = device_find(h, nl_inner, ep->id, &d, e);

	if (rc == 0)
		rc = namespace_keep(h, ep, e);
	if (rc < 0 || d.named)
		return rc;
	rc = nl_open(h->netns_fd, NETLINK_ROUTE, &nl, e);
	if (rc == 0)
		rc = parent_get(h, l, nl, &parent, e);
	if (rc == 0 && !d.index)
		rc = device_add(l, nl, parent.index, ep->netns_fd, d.first_name, mac, e);
	if (rc == 0)
		rc = device_find(h, nl_inner, ep->id, &d, e);
	if (rc < 0)
		return rc;
	link_set_begin(&b, "rename a container's interface", d.index, d.first_name, 0);
	nl_attr_str(&b, IFLA_IFNAME, ep->ifname);
	nl_attr(&b, IFLA_IFALIAS, d.alias, strlen(d.alias));
	nl_end(&b);
	return nl_send(nl_inner, &b, e);
}

int lan_device_remove(const struct net_host *h, const char *id, struct err *e)
{
	auto_free char *path = kept_path(h, id);
	auto_close int netns = -1;
	int rc = netns_open(path, &netns, e);

	if (rc == 0)
		rc = device_delete(h, netns, id, e);
	return rc < 0 && rc != -ENOENT ? rc : netns_drop(path, e);
}
