/*
 * The transit namespace, its devices and its routes.
 *
 * State that must live exactly as long as the keys in the kernel is stored in the alias of the
 * namespace's loopback device.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>

#include "base/file.h"
#include "base/id.h"
#include "base/table/table.h"
#include "net/kernel/netns.h"
#include "net/kernel/probe.h"
#include "net/overlay/transit_private.h"

#define LOOPBACK 1           /* its interface index in every namespace */
#define TRANSIT_MTU_MIN 1280 /* bytes; IPv6 is disabled below this */

static const struct {
	const char *name, *kind;
} devices[] = {
	[NET_WIREGUARD] = {TRANSIT_WIREGUARD, "wireguard"},
	[NET_ESP] = {TRANSIT_ESP, "xfrm"},
};

struct transit {
	const struct net_host *h;
	int netns, nl;
	int index[ARRAY_LEN(devices)]; /* link indexes; 0: does not exist */
};

#define auto_transit CLEANUP(transit_close) struct transit
#define TRANSIT_INIT(host) ((struct transit){.h = (host), .netns = -1, .nl = -1})

static void transit_close(struct transit *w)
{
	fd_close_at(&w->netns);
	fd_close_at(&w->nl);
}

/* The name cannot clash with an overlay's ID. */
static char *transit_path(const struct net_host *h)
{
	return xasprintf("%s/encrypted-transit", h->netns_dir);
}

bool net_transit_exists(const struct net_host *h)
{
	auto_free char *path = transit_path(h);

	return access(path, F_OK) == 0;
}

uint16_t net_transit_port(const struct net_host *h)
{
	unsigned vxlan = h->vxlan_port != 0 ? h->vxlan_port : NET_VXLAN_PORT;

	return (uint16_t)(vxlan < UINT16_MAX ? vxlan + 1 : vxlan - 1);
}

int transit_netns(const struct net_host *h, int *ret_fd, struct err *e)
{
	auto_free char *path = transit_path(h);
	auto_close int dir = -1;
	bool made;
	int rc = dir_make(h->netns_dir, 0700, e);

	if (rc < 0)
		return rc;
	dir = open(h->netns_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (dir < 0 || TEMP_FAILURE_RETRY(flock(dir, LOCK_EX)) < 0)
		return err_sys(e, "cannot lock %s", h->netns_dir);
	return netns_keep(path, ret_fd, &made, e);
}

int transit_netns_open(const struct net_host *h, int *ret_fd, struct err *e)
{
	auto_free char *path = transit_path(h);

	return netns_open(path, ret_fd, e);
}

static int device_find(struct transit *w, enum net_cipher cipher, struct err *e)
{
	struct link l = {0};
	int rc = link_get(w->nl, devices[cipher].name, &l, e);

	w->index[cipher] = l.index;
	return rc == -ENODEV ? 0 : rc;
}

static int transit_open(struct transit *w, struct err *e)
{
	int rc = net_host_check(w->h, e);

	if (rc == 0)
		rc = transit_netns(w->h, &w->netns, e);
	if (rc == 0)
		rc = nl_open(w->netns, NETLINK_ROUTE, &w->nl, e);
	if (rc == 0)
		rc = device_find(w, NET_WIREGUARD, e);
	return rc < 0 ? rc : device_find(w, NET_ESP, e);
}

static int note_read(const struct transit *w, struct net_transit *t, struct err *e)
{
	struct link lo = {0};
	char *at = lo.alias;
	int rc = link_get_index(w->nl, LOOPBACK, &lo, e);

	t->life = strtoull(at, &at, 16);
	t->history = strtoull(at, &at, 16);
	t->version = strtoull(at, &at, 16);
	t->epoch = strtoull(at, &at, 16);
	t->oldest = strtoull(at, &at, 16);
	return rc;
}

static int note_write(const struct transit *w, const struct net_transit *t, struct err *e)
{
	auto_free char *note = xasprintf("%" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64,
					 t->life, t->history, t->version, t->epoch, t->oldest);
	auto_batch b = NL_BATCH_INIT;

	link_set_begin(&b, "record the version of the encryption keys", LOOPBACK, NULL, IFF_UP);
	nl_attr_str(&b, IFLA_IFALIAS, note);
	nl_end(&b);
	return nl_send(w->nl, &b, e);
}

/*
 * The device is created in the host's namespace, where its encrypted side stays, and is moved in
 * the same batch, so a crash cannot leave it on the host. It is not an error if the kernel lacks
 * this device type.
 */
static int device_add(struct transit *w, enum net_cipher cipher, struct err *e)
{
	auto_free char *passing = xasprintf("shoal%d%s", (int)cipher, w->h->tag);
	struct ifinfomsg ifi = {0};
	auto_close int nl = -1;
	struct link l;
	auto_batch b = NL_BATCH_INIT;
	int rc = nl_open(w->h->netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	if (link_get(w->nl, passing, &l, NULL) < 0) {
		link_add_begin(&b, "create an encryption device", EOPNOTSUPP, passing);
		nl_nest(&b, IFLA_LINKINFO);
		nl_attr_str(&b, IFLA_INFO_KIND, devices[cipher].kind);
		if (cipher == NET_ESP) {
			nl_nest(&b, IFLA_INFO_DATA);
			nl_attr_u32(&b, IFLA_XFRM_IF_ID, esp_interface_id(w->h));
			nl_unnest(&b);
		}
		nl_unnest(&b);
		nl_end(&b);
		nl_begin(&b, "move an encryption device", ENODEV, RTM_SETLINK, 0, &ifi, sizeof ifi);
		nl_attr_str(&b, IFLA_IFNAME, passing);
		nl_attr_u32(&b, IFLA_NET_NS_FD, (uint32_t)w->netns);
		nl_end(&b);
	}
	rc = nl_send(nl, &b, e);
	if (rc < 0)
		return rc;
	rc = link_get(w->nl, passing, &l, e);
	if (rc < 0)
		return rc == -ENODEV ? 0 : rc;
	w->index[cipher] = l.index;
	link_set_begin(&b, "rename an encryption device", l.index, NULL, 0);
	nl_attr_str(&b, IFLA_IFNAME, devices[cipher].name);
	nl_end(&b);
	return nl_send(w->nl, &b, e);
}

static int ciphers_prepare(struct transit *w, struct net_transit *t, bool probe, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; i < ARRAY_LEN(devices) && rc == 0; i++)
		if (!w->index[i] && (probe || !t->life))
			rc = device_add(w, (enum net_cipher)i, e);
	if (rc == 0 && w->index[NET_WIREGUARD])
		rc = wireguard_prepare(w->netns, net_transit_port(w->h), t->public_key, e);
	if (rc < 0)
		return rc;
	if (!t->life)
		t->life = random_u64() | 1;
	if (w->index[NET_ESP])
		rc = esp_prepare(w->h, t, e);
	if (rc == -EOPNOTSUPP) {
		rc = link_delete(w->nl, &w->index[NET_ESP], 1, e);
		w->index[NET_ESP] = 0;
	}
	t->wireguard = w->index[NET_WIREGUARD] != 0;
	t->esp = w->index[NET_ESP] != 0;
	if (rc == 0 && !t->wireguard && !t->esp)
		return err_set(e, -EOPNOTSUPP,
			       "this node's kernel supports neither WireGuard nor ESP; install the "
			       "wireguard module, or esp%d and xfrm_interface",
			       t->addr.family == AF_INET ? 4 : 6);
	return rc;
}

static int devices_raise(const struct transit *w, const struct net_ip *addr, unsigned uplink,
			 struct err *e)
{
	struct net_prefix own = {*addr, (uint8_t)(8 * net_ip_size(addr->family))};
	unsigned overhead = TRANSIT_OVERHEAD(addr->family);
	auto_batch b = NL_BATCH_INIT;
	int rc;

	link_addr_add(&b, LOOPBACK, &own);
	for (size_t i = 0; i < ARRAY_LEN(devices); i++) {
		if (!w->index[i])
			continue;
		link_set_begin(&b, "set up an encryption device", w->index[i], NULL, IFF_UP);
		nl_attr_u32(&b, IFLA_MTU, MAX_OF(uplink, TRANSIT_MTU_MIN + overhead) - overhead);
		nl_end(&b);
	}
	rc = nl_send(w->nl, &b, e);
	return rc < 0 ? rc : link_addr_only(w->nl, LOOPBACK, addr->family, &own, e);
}

int net_transit_create(const struct net_host *h, const struct net_ip *addr,
		       const struct net_ip *source, bool probe, struct net_transit *ret,
		       struct err *e)
{
	auto_transit w = TRANSIT_INIT(h);
	struct net_transit t = {.addr = *addr, .source = *source};
	unsigned uplink = 0;
	int rc = net_uplink_mtu(h, source, &uplink, e);

	if (rc == 0)
		rc = transit_open(&w, e);
	if (rc == 0)
		rc = note_read(&w, &t, e);
	if (rc == 0)
		rc = ciphers_prepare(&w, &t, probe, e);
	if (rc == 0)
		rc = note_write(&w, &t, e);
	if (rc == 0)
		rc = devices_raise(&w, addr, uplink, e);
	if (rc == -EADDRINUSE)
		return err_set(e, rc,
			       "UDP port %u, which WireGuard needs, is in use on this node; stop "
			       "the process that uses it",
			       net_transit_port(h));
	if (rc < 0)
		return rc;
	*ret = t;
	return 0;
}

/* ---- Routes: one per peer, through its cipher's device ---- */

static int peer_has_addr(const void *addr, const void *peer)
{
	return net_ip_compare(addr, &((const struct net_transit_peer *)peer)->addr);
}

/* Returns the peer with this address, or NULL. */
static const struct net_transit_peer *transit_peer_at(const struct net_transit_keys *keys,
						      const struct net_ip *addr)
{
	return keys->count
		       ? bsearch(addr, keys->peers, keys->count, sizeof *keys->peers, peer_has_addr)
		       : NULL;
}

/* Adds the route, or removes it if `index` is 0. */
static void route_write(struct nl_batch *b, const struct net_ip *to, int index)
{
	struct rtmsg rt = {.rtm_family = to->family,
			   .rtm_dst_len = (uint8_t)(8 * net_ip_size(to->family)),
			   .rtm_table = RT_TABLE_MAIN,
			   .rtm_protocol = RTPROT_STATIC,
			   .rtm_type = RTN_UNICAST};

	if (index) {
		nl_begin(b, "add a route to a node", 0, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE,
			 &rt, sizeof rt);
		nl_attr_u32(b, RTA_OIF, (uint32_t)index);
	} else {
		nl_begin(b, "remove a route to a node", ESRCH, RTM_DELROUTE, 0, &rt, sizeof rt);
	}
	nl_attr_ip(b, RTA_DST, to);
	nl_end(b);
}

struct routes {
	const struct net_transit_keys *keys;
	int *index; /* per peer: the device that its route uses now */
	LIST_OF(struct net_ip) stale;
};

static int route_take(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[RTA_MAX + 1];
	const struct rtmsg *rt = nl_message(m, 0, sizeof *rt, a, RTA_MAX);
	const struct net_transit_peer *p;
	struct routes *r = arg;
	struct net_ip to;

	if (!rt || rt->rtm_protocol != RTPROT_STATIC)
		return 0;
	to = nl_ip(a[RTA_DST]);
	p = transit_peer_at(r->keys, &to);
	if (p)
		r->index[p - r->keys->peers] = (int)nl_u32(a[RTA_OIF]);
	else if (to.family)
		*LIST_ADD(&r->stale) = to;
	return 0;
}

static int routes_apply(const struct transit *w, const struct net_transit_keys *keys, struct err *e)
{
	auto_free int *index = xcalloc(keys->count + 1, sizeof *index);
	struct routes r = {.keys = keys, .index = index};
	struct rtmsg all = {0};
	auto_batch b = NL_BATCH_INIT;
	int rc;

	nl_begin(&b, "list the routes to nodes", 0, RTM_GETROUTE, 0, &all, sizeof all);
	nl_end(&b);
	rc = nl_dump(w->nl, &b, route_take, &r, e);
	for (size_t i = 0; i < r.stale.n && rc == 0; i++) {
		route_write(&b, &r.stale.v[i], 0);
		rc = nl_send_if_full(w->nl, &b, e);
	}
	free(r.stale.v);
	for (size_t i = 0; i < keys->count && rc == 0; i++) {
		if (index[i] != w->index[keys->peers[i].cipher])
			route_write(&b, &keys->peers[i].addr, w->index[keys->peers[i].cipher]);
		rc = nl_send_if_full(w->nl, &b, e);
	}
	return rc < 0 ? rc : nl_send(w->nl, &b, e);
}

int net_transit_apply(const struct net_host *h, struct net_transit *t,
		      const struct net_transit_keys *keys, struct err *e)
{
	auto_transit w = TRANSIT_INIT(h);
	int rc;

	if (keys->history == t->history && keys->version < t->version)
		return err_set(e, -ESTALE,
			       "this node's manager sent older keys than the ones already in use");
	t->history = keys->history;
	t->version = keys->version;
	rc = transit_open(&w, e);
	if (rc == 0)
		rc = note_write(&w, t, e);
	if (rc == 0 && t->wireguard)
		rc = wireguard_apply(w.netns, net_transit_port(h), keys, e);
	if (rc == 0 && t->esp)
		rc = esp_apply(h, t, keys, e);
	if (rc == -EAGAIN) /* record the new life, or it would be replaced again next time */
		(void)note_write(&w, t, NULL);
	if (rc == 0)
		rc = routes_apply(&w, keys, e);
	if (rc < 0 || t->epoch == keys->epoch)
		return rc;
	t->epoch = t->oldest = keys->epoch;
	for (size_t i = 0; i < keys->count; i++)
		t->oldest = MIN_OF(t->oldest, keys->peers[i].keys[keys->peers[i].sending].epoch);
	return note_write(&w, t, e);
}

int transit_import(const struct net_host *h, struct net_transit *t, const struct transit_saved *s,
		   struct err *e)
{
	const bool has_keys = t->wireguard && s->private_key.n == NET_KEY_LEN;
	auto_transit w = TRANSIT_INIT(h);
	auto_batch b = NL_BATCH_INIT;
	struct net_ip addr;
	int rc = transit_open(&w, e);

	if (rc == 0 && has_keys)
		rc = wireguard_import(w.netns, s, t->public_key, e);
	for (size_t i = 0; has_keys && i < s->peers.n && rc == 0; i++) {
		if (net_ip_parse(str_or_empty(s->peers.v[i].addr), &addr) == 0)
			route_write(&b, &addr, w.index[NET_WIREGUARD]);
		rc = nl_send_if_full(w.nl, &b, e);
	}
	if (rc == 0)
		rc = nl_send(w.nl, &b, e);
	if (rc < 0)
		return rc;
	t->history = s->history;
	t->version = s->version;
	t->epoch = s->epoch;
	t->oldest = s->oldest;
	return note_write(&w, t, e);
}

struct net_host net_transit_port_host(const struct net_host *h)
{
	struct net_host ret = *h;

	ret.vxlan_port = net_transit_port(h);
	return ret;
}

int net_transit_expire(const struct net_host *h, struct net_transit_sessions *sessions,
		       struct err *e)
{
	auto_close int netns = -1;
	int rc = transit_netns_open(h, &netns, e);

	return rc < 0 ? rc : wireguard_expire(netns, sessions, e);
}

/* Deletes the devices explicitly: another mount may keep the namespace, and so the port, alive. */
int net_transit_remove(const struct net_host *h, struct err *e)
{
	auto_free char *path = transit_path(h);
	auto_transit w = TRANSIT_INIT(h);
	int rc = transit_open(&w, e);

	if (rc == 0)
		rc = note_write(&w, &(struct net_transit){0}, e);
	if (rc == 0 && w.index[NET_ESP])
		rc = esp_clear(h, e);
	for (size_t i = 0; i < ARRAY_LEN(devices) && rc == 0; i++)
		if (w.index[i])
			rc = link_delete(w.nl, &w.index[i], 1, e);
	return rc < 0 ? rc : netns_drop(path, e);
}
