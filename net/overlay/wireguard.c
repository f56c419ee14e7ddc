/*
 * The WireGuard device in the transit namespace.
 *
 * The preshared key of two nodes is derived from the key that the managers issue for the pair. It
 * is used only in handshakes, which WireGuard repeats every two minutes and may retry for another
 * minute, so the two sides need not rotate it at the same moment.
 */
#include <linux/genetlink.h>
#include <linux/wireguard.h>
#include <string.h>

#include "base/clock.h"
#include "base/crypt/crypto.h"
#include "base/crypt/secret_memory.h"
#include "base/id.h"
#include "base/table/table.h"
#include "net/overlay/transit_private.h"
#include "net/overlay/wireguard_expiry.h"

/* A peer as read from the kernel. */
struct wg_peer {
	uint8_t public_key[NET_KEY_LEN];
	struct net_ip addr;
	int64_t handshake[2]; /* see struct wireguard_session */
	uint64_t received;    /* bytes, including those of accepted handshakes */
	bool wanted;
};

struct wg {
	int nl;
	uint16_t family;
	struct nl_batch b;
	uint8_t *scratch; /* locked memory for one key */
	const uint8_t
		*saved_peer; /* if set, reading copies this peer's preshared key to `scratch` */
	struct transit_saved *exported; /* if set, reading copies all keys to it */
	bool has_key;
	uint8_t public_key[NET_KEY_LEN];
	uint16_t port;
	LIST_OF(struct wg_peer) peers; /* sorted by public key */
};

static void wg_close(struct wg *w)
{
	fd_close_at(&w->nl);
	nl_batch_done(&w->b);
	secret_free(w->scratch, NET_KEY_LEN);
	free(w->peers.v);
}

static void wg_begin(struct wg *w, const char *what, uint8_t command)
{
	struct genlmsghdr g = {.cmd = command, .version = WG_GENL_VERSION};

	nl_begin(&w->b, what, 0, w->family, 0, &g, sizeof g);
	nl_attr_str(&w->b, WGDEVICE_A_IFNAME, TRANSIT_WIREGUARD);
}

static bool wg_value_take(const struct nlattr *a, void *ret, size_t n)
{
	if (!a || nl_len(a) != n)
		return false;
	memcpy(ret, nl_data(a), n);
	return true;
}

static bool wg_key_take(const struct nlattr *a, uint8_t ret[NET_KEY_LEN])
{
	return wg_value_take(a, ret, NET_KEY_LEN);
}

static void wg_secret_export(const struct nlattr *a, struct bytes *ret)
{
	if (a && nl_len(a) == NET_KEY_LEN && !ret->n)
		*ret = (struct bytes){memcpy(secret_new(NET_KEY_LEN), nl_data(a), NET_KEY_LEN),
				      NET_KEY_LEN};
}

/* A peer that does not fit into one message is continued in the next. */
static void wg_peer_take(struct wg *w, const struct nlattr *item)
{
	const struct nlattr *a[WGPEER_A_MAX + 1], *ip[WGALLOWEDIP_A_MAX + 1], *first;
	struct wg_peer p = {0};

	nl_nested(item, a, WGPEER_A_MAX);
	if (!wg_key_take(a[WGPEER_A_PUBLIC_KEY], p.public_key))
		return;
	(void)wg_value_take(a[WGPEER_A_LAST_HANDSHAKE_TIME], p.handshake, sizeof p.handshake);
	(void)wg_value_take(a[WGPEER_A_RX_BYTES], &p.received, sizeof p.received);
	if (w->saved_peer && memcmp(w->saved_peer, p.public_key, NET_KEY_LEN) == 0)
		(void)wg_key_take(a[WGPEER_A_PRESHARED_KEY], w->scratch);
	if (!w->peers.n ||
	    memcmp(w->peers.v[w->peers.n - 1].public_key, p.public_key, NET_KEY_LEN) != 0)
		*LIST_ADD(&w->peers) = p;
	if (w->exported && a[WGPEER_A_PRESHARED_KEY]) {
		struct wireguard_saved_peer *saved = LIST_ADD(&w->exported->peers);

		saved->public_key = (struct bytes){xmemdup(p.public_key, NET_KEY_LEN), NET_KEY_LEN};
		wg_secret_export(a[WGPEER_A_PRESHARED_KEY], &saved->preshared_key);
	}
	first = nl_item(a[WGPEER_A_ALLOWEDIPS], NULL);
	if (!first)
		return;
	nl_nested(first, ip, WGALLOWEDIP_A_MAX);
	w->peers.v[w->peers.n - 1].addr = nl_ip(ip[WGALLOWEDIP_A_IPADDR]);
}

static int wg_device_take(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[WGDEVICE_A_MAX + 1], *item = NULL;
	struct wg *w = arg;

	if (!m)
		w->peers.n = 0;
	if (!nl_message(m, 0, sizeof(struct genlmsghdr), a, WGDEVICE_A_MAX))
		return 0;
	w->has_key |= wg_key_take(a[WGDEVICE_A_PUBLIC_KEY], w->public_key);
	if (w->exported)
		wg_secret_export(a[WGDEVICE_A_PRIVATE_KEY], &w->exported->private_key);
	if (a[WGDEVICE_A_LISTEN_PORT])
		w->port = nl_u16(a[WGDEVICE_A_LISTEN_PORT]);
	while ((item = nl_item(a[WGDEVICE_A_PEERS], item)))
		wg_peer_take(w, item);
	return 0;
}

static int wg_key_order(const void *a, const void *b)
{
	return memcmp(a, b, NET_KEY_LEN);
}

static int wg_read(struct wg *w, struct err *e)
{
	int rc;

	w->peers.n = 0;
	wg_begin(w, "read the WireGuard device", WG_CMD_GET_DEVICE);
	nl_end(&w->b);
	rc = nl_dump(w->nl, &w->b, wg_device_take, w, e);
	if (w->peers.n)
		qsort(w->peers.v, w->peers.n, sizeof *w->peers.v, wg_key_order);
	return rc;
}

static int wg_family_take(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[CTRL_ATTR_MAX + 1];

	if (!nl_message(m, 0, sizeof(struct genlmsghdr), a, CTRL_ATTR_MAX))
		return 0;
	((struct wg *)arg)->family = nl_u16(a[CTRL_ATTR_FAMILY_ID]);
	return 0;
}

static int wg_open(struct wg *w, int netns_fd, struct err *e)
{
	struct genlmsghdr g = {.cmd = CTRL_CMD_GETFAMILY, .version = 1};
	int rc = nl_open(netns_fd, NETLINK_GENERIC, &w->nl, e);

	if (rc < 0)
		return rc;
	w->scratch = secret_new(NET_KEY_LEN);
	w->b = NL_BATCH_SECRET;
	nl_begin(&w->b, "look up WireGuard's netlink family", 0, GENL_ID_CTRL, 0, &g, sizeof g);
	nl_attr_str(&w->b, CTRL_ATTR_FAMILY_NAME, WG_GENL_NAME);
	nl_end(&w->b);
	rc = nl_get(w->nl, &w->b, wg_family_take, w, e);
	return rc < 0 ? rc : wg_read(w, e);
}

int wireguard_prepare(int netns_fd, uint16_t port, uint8_t ret_public[NET_KEY_LEN], struct err *e)
{
	CLEANUP(wg_close) struct wg w = {.nl = -1};
	int rc = wg_open(&w, netns_fd, e);

	if (rc == 0 && (!w.has_key || w.port != port)) {
		wg_begin(&w, "set up WireGuard", WG_CMD_SET_DEVICE);
		nl_attr_u16(&w.b, WGDEVICE_A_LISTEN_PORT, port);
		if (!w.has_key) {
			random_bytes(w.scratch, NET_KEY_LEN);
			nl_attr(&w.b, WGDEVICE_A_PRIVATE_KEY, w.scratch, NET_KEY_LEN);
		}
		nl_end(&w.b);
		rc = nl_send(w.nl, &w.b, e);
		if (rc == 0)
			rc = wg_read(&w, e);
	}
	if (rc == 0)
		memcpy(ret_public, w.public_key, NET_KEY_LEN);
	return rc;
}

static void wg_peer_begin(struct wg *w, const uint8_t public_key[NET_KEY_LEN], uint32_t flags)
{
	wg_begin(w, "update a WireGuard peer", WG_CMD_SET_DEVICE);
	nl_nest(&w->b, WGDEVICE_A_PEERS);
	nl_nest(&w->b, 0);
	nl_attr(&w->b, WGPEER_A_PUBLIC_KEY, public_key, NET_KEY_LEN);
	nl_attr_u32(&w->b, WGPEER_A_FLAGS, flags);
}

static int wg_peer_end(struct wg *w, struct err *e)
{
	nl_unnest(&w->b);
	nl_unnest(&w->b);
	nl_end(&w->b);
	return nl_send_if_full(w->nl, &w->b, e);
}

static void wg_peer_place(struct nl_batch *b, const struct net_ip *addr, uint16_t port)
{
	struct sockaddr_storage endpoint;
	socklen_t len = net_ip_sockaddr(addr, port, &endpoint);

	nl_attr(b, WGPEER_A_ENDPOINT, &endpoint, len);
	nl_nest(b, WGPEER_A_ALLOWEDIPS);
	nl_nest(b, 0);
	nl_attr_u16(b, WGALLOWEDIP_A_FAMILY, addr->family);
	nl_attr_ip(b, WGALLOWEDIP_A_IPADDR, addr);
	nl_attr_u8(b, WGALLOWEDIP_A_CIDR_MASK, (uint8_t)(8 * net_ip_size(addr->family)));
	nl_unnest(b);
	nl_unnest(b);
}

static struct wg_peer *wg_peer_find(const struct wg *w, const uint8_t public_key[NET_KEY_LEN])
{
	return w->peers.n ? bsearch(public_key, w->peers.v, w->peers.n, sizeof *w->peers.v,
				    wg_key_order)
			  : NULL;
}

static int wg_peer_put(struct wg *w, const struct net_transit_peer *p, uint16_t port, struct err *e)
{
	struct wg_peer *had = wg_peer_find(w, p->public_key);
	bool placed = had && net_ip_equal(&had->addr, &p->addr);

	if (had)
		had->wanted = true;
	if (placed && p->down) /* it will not rotate its key, and WireGuard holds only one */
		return 0;
	wg_peer_begin(w, p->public_key, placed ? 0 : WGPEER_F_REPLACE_ALLOWEDIPS);
	crypto_derive(p->keys[p->sending].secret, NET_KEY_LEN, "wireguard", w->scratch);
	nl_attr(&w->b, WGPEER_A_PRESHARED_KEY, w->scratch, NET_KEY_LEN);
	if (!placed)
		wg_peer_place(&w->b, &p->addr, port);
	return wg_peer_end(w, e);
}

int wireguard_apply(int netns_fd, uint16_t port, const struct net_transit_keys *keys, struct err *e)
{
	CLEANUP(wg_close) struct wg w = {.nl = -1};
	int rc = wg_open(&w, netns_fd, e);

	for (size_t i = 0; i < keys->count && rc == 0; i++)
		if (keys->peers[i].cipher == NET_WIREGUARD)
			rc = wg_peer_put(&w, &keys->peers[i], port, e);
	for (size_t i = 0; i < w.peers.n && rc == 0; i++) {
		if (w.peers.v[i].wanted)
			continue;
		wg_peer_begin(&w, w.peers.v[i].public_key, WGPEER_F_REMOVE_ME);
		rc = wg_peer_end(&w, e);
	}
	return rc < 0 ? rc : nl_send(w.nl, &w.b, e);
}

int wireguard_export(int netns_fd, struct transit_saved *ret, struct err *e)
{
	CLEANUP(wg_close) struct wg w = {.nl = -1, .exported = ret};
	int rc = wg_open(&w, netns_fd, e);
	char text[NET_IP_TEXT];

	LIST_EACH (saved, &ret->peers) {
		const struct wg_peer *p = rc < 0 ? NULL : wg_peer_find(&w, saved->public_key.p);

		if (p && p->addr.family)
			saved->addr = xstrdup(net_ip_format(&p->addr, text));
	}
	return rc;
}

int wireguard_import(int netns_fd, const struct transit_saved *s, uint8_t ret_public[NET_KEY_LEN],
		     struct err *e)
{
	CLEANUP(wg_close) struct wg w = {.nl = -1};
	int rc = wg_open(&w, netns_fd, e);
	struct net_ip addr;

	if (rc < 0)
		return rc;
	wg_begin(&w, "restore WireGuard's key", WG_CMD_SET_DEVICE);
	nl_attr(&w.b, WGDEVICE_A_PRIVATE_KEY, s->private_key.p, s->private_key.n);
	nl_end(&w.b);
	LIST_EACH (p, &s->peers) {
		if (rc < 0 || p->public_key.n != NET_KEY_LEN || p->preshared_key.n != NET_KEY_LEN ||
		    net_ip_parse(str_or_empty(p->addr), &addr) < 0)
			continue;
		wg_peer_begin(&w, p->public_key.p, 0);
		nl_attr(&w.b, WGPEER_A_PRESHARED_KEY, p->preshared_key.p, NET_KEY_LEN);
		wg_peer_place(&w.b, &addr, w.port);
		rc = wg_peer_end(&w, e);
	}
	if (rc == 0)
		rc = nl_send(w.nl, &w.b, e);
	if (rc == 0)
		rc = wg_read(&w, e);
	if (rc == 0)
		memcpy(ret_public, w.public_key, NET_KEY_LEN);
	return rc;
}

/*
 * Removes a peer, and adds it again with the kernel's address and key for it, because the managers
 * may be unreachable. It reads the device first, to spare a peer that has just begun a new session.
 */
static int wg_peer_reset(struct wg *w, const struct wireguard_session *s, struct err *e)
{
	const struct wg_peer *p;
	int rc;

	w->saved_peer = s->public_key;
	rc = wg_read(w, e);
	p = wg_peer_find(w, s->public_key);
	if (rc < 0 || !p || !p->addr.family ||
	    memcmp(p->handshake, s->handshake, sizeof p->handshake) != 0)
		return rc;
	/* The kernel applies one message as a whole, even if the daemon is killed. */
	wg_peer_begin(w, p->public_key, WGPEER_F_REMOVE_ME);
	nl_unnest(&w->b);
	nl_nest(&w->b, 0);
	nl_attr(&w->b, WGPEER_A_PUBLIC_KEY, p->public_key, NET_KEY_LEN);
	nl_attr(&w->b, WGPEER_A_PRESHARED_KEY, w->scratch, NET_KEY_LEN);
	wg_peer_place(&w->b, &p->addr, w->port);
	rc = wg_peer_end(w, e);
	return rc < 0 ? rc : nl_send(w->nl, &w->b, e);
}

int wireguard_expire(int netns_fd, struct net_transit_sessions *sessions, struct err *e)
{
	CLEANUP(wg_close) struct wg w = {.nl = -1};
	struct net_transit_sessions current = {0};
	const struct wireguard_session *expired[LIMIT_WIREGUARD_RESETS];
	int rc = wg_open(&w, netns_fd, e);
	size_t n;

	if (rc < 0)
		return rc;
	current.v = xcalloc(w.peers.n + 1, sizeof *current.v);
	LIST_EACH (p, &w.peers) {
		if (!p->received)
			continue;
		memcpy(current.v[current.n].public_key, p->public_key, NET_KEY_LEN);
		memcpy(current.v[current.n++].handshake, p->handshake, sizeof p->handshake);
	}
	wireguard_sessions_update(sessions, &current, clock_mono_ms());
	n = wireguard_sessions_expired(sessions, clock_mono_ms(), expired);
	for (size_t i = 0; i < n && rc == 0; i++)
		rc = wg_peer_reset(&w, expired[i], e);
	return rc;
}
