/*
 * The neighbour and forwarding tables of an overlay.
 *
 * Each peer has three entries: a neighbour entry (IP to MAC), a VXLAN forwarding entry (MAC to
 * host) and a bridge forwarding entry (MAC to the VXLAN port), so not even the first frame is
 * flooded. All are static, so a container's traffic cannot change them.
 */
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <string.h>

#include "base/limits/network/network.h"
#include "net/kernel/link.h"
#include "net/overlay/overlay.h"
#include "net/overlay/segment.h"

enum entry_kind { ENTRY_NEIGHBOUR, ENTRY_TUNNEL, ENTRY_BRIDGE };

struct entry {
	enum entry_kind kind;
	struct net_ip ip;   /* the key of a neighbour entry; otherwise family 0 */
	struct net_mac mac; /* the key of a forwarding entry, or a neighbour's value */
	struct net_ip vtep; /* the value of a VXLAN forwarding entry */
};

struct entries {
	struct entry *v;
	size_t count, cap;
};

static void entries_done(struct entries *s)
{
	free(s->v);
}

#define auto_entries CLEANUP(entries_done) struct entries

struct table {
	struct segment seg;
	struct link tunnel;
};

static void table_close(struct table *t)
{
	segment_close(&t->seg);
}

static int table_open(const struct net_host *h, const char *id, struct table *t, struct err *e)
{
	struct net_segment s = {.overlay = id};
	int rc = net_host_check(h, e);

	if (rc == 0)
		rc = segment_open(h, &s, &t->seg, e);
	if (rc == 0)
		rc = link_get(t->seg.nl, OVERLAY_TUNNEL, &t->tunnel, e);
	if (rc == -ENODEV)
		return err_set(e, rc, "overlay network %.25s has no VXLAN device", id);
	return rc;
}

static void entries_add(struct entries *s, const struct entry *x)
{
	if (s->count == s->cap) {
		s->cap = s->cap > 0 ? s->cap * 2 : 256;
		s->v = xreallocarray(s->v, s->cap, sizeof(*s->v));
	}
	s->v[s->count++] = *x;
}

static int compare_keys(const void *pa, const void *pb)
{
	const struct entry *a = pa, *b = pb;

	if (a->kind != b->kind)
		return a->kind < b->kind ? -1 : 1;
	if (a->kind == ENTRY_NEIGHBOUR)
		return net_ip_compare(&a->ip, &b->ip);
	return memcmp(&a->mac, &b->mac, sizeof(a->mac));
}

static bool same_value(const struct entry *a, const struct entry *b)
{
	if (a->kind == ENTRY_NEIGHBOUR)
		return memcmp(&a->mac, &b->mac, sizeof(a->mac)) == 0;
	return a->kind != ENTRY_TUNNEL || net_ip_equal(&a->vtep, &b->vtep);
}

static void entries_sort(struct entries *s)
{
	size_t n = 0;

	if (s->count == 0)
		return;
	qsort(s->v, s->count, sizeof(*s->v), compare_keys);
	/* Remove duplicates: the two addresses of an endpoint share the entries for its MAC. */
	for (size_t i = 1; i < s->count; i++)
		if (compare_keys(&s->v[n], &s->v[i]) != 0)
			s->v[++n] = s->v[i];
	s->count = n + 1;
}

/* Builds the sorted entries for `peers`, skipping those on this host. */
static void entries_from(struct entries *s, const struct table *t, const struct net_peer *peers,
			 size_t count)
{
	for (size_t i = 0; i < count; i++) {
		const struct net_peer *p = &peers[i];

		if (net_ip_equal(&p->vtep, &t->tunnel.vxlan_local))
			continue;
		if (p->vtep.family && p->vtep.family != t->tunnel.vxlan_local.family)
			continue; /* unreachable, and the kernel would reject the entry */
		if (p->ip.family == AF_INET || (p->ip.family && t->tunnel.mtu >= NET_MTU_MIN_IP6))
			entries_add(s, &(struct entry){ENTRY_NEIGHBOUR, p->ip, p->mac, {0}});
		if (!p->vtep.family)
			continue;
		entries_add(s, &(struct entry){ENTRY_TUNNEL, {0}, p->mac, p->vtep});
		entries_add(s, &(struct entry){ENTRY_BRIDGE, {0}, p->mac, {0}});
	}
	entries_sort(s);
}

static int check_peers(const struct net_peer *peers, size_t count, struct err *e)
{
	if (count > LIMIT_NET_PEERS)
		return err_set(e, -E2BIG, "too many peers in an overlay network: %zu", count);
	for (size_t i = 0; i < count; i++)
		if ((net_ip_size(peers[i].vtep.family) == 0 &&
		     memcmp(&peers[i].mac, &NET_VIP_MAC, sizeof peers[i].mac) != 0) ||
		    net_mac_is_zero(&peers[i].mac) || (peers[i].mac.b[0] & 1) != 0)
			return err_set(
				e, -EINVAL,
				"an overlay network peer lacks a host or a valid MAC address");
	return 0;
}

static void write_entry(struct nl_batch *b, const struct table *t, const struct entry *x, bool add)
{
	struct ndmsg nd = {.ndm_family = AF_BRIDGE, .ndm_ifindex = t->tunnel.index};
	uint16_t flags = add ? NLM_F_CREATE | NLM_F_REPLACE : 0;

	if (x->kind == ENTRY_NEIGHBOUR) {
		nd.ndm_family = x->ip.family;
		nd.ndm_state = NUD_PERMANENT;
	} else if (x->kind == ENTRY_TUNNEL) {
		nd.ndm_state = NUD_PERMANENT;
		nd.ndm_flags = NTF_SELF;
	} else {
		/* Sticky, so that a container cannot take over the entry by spoofing the MAC. */
		nd.ndm_state = NUD_NOARP;
		nd.ndm_flags = NTF_MASTER | (add ? NTF_STICKY : 0);
	}
	nl_begin(b, add ? "add a peer" : "remove a peer", add ? 0 : ENOENT,
		 add ? RTM_NEWNEIGH : RTM_DELNEIGH, flags, &nd, sizeof(nd));
	if (x->kind == ENTRY_NEIGHBOUR)
		nl_attr_ip(b, NDA_DST, &x->ip);
	if (x->kind != ENTRY_NEIGHBOUR || add)
		nl_attr(b, NDA_LLADDR, &x->mac, sizeof(x->mac));
	if (x->kind == ENTRY_TUNNEL && add)
		nl_attr_ip(b, NDA_DST, &x->vtep);
	nl_end(b);
}

int net_overlay_peers_update(const struct net_host *h, const char *id, const struct net_peer *add,
			     size_t add_count, const struct net_peer *del, size_t del_count,
			     struct err *e)
{
	CLEANUP(table_close) struct table t = {.seg = SEGMENT_INIT};
	auto_entries more = {0}, less = {0};
	auto_batch b = NL_BATCH_INIT;
	int rc = check_peers(add, add_count, e);

	if (rc == 0)
		rc = check_peers(del, del_count, e);
	if (rc == 0)
		rc = table_open(h, id, &t, e);
	if (rc < 0)
		return rc;
	entries_from(&more, &t, add, add_count);
	entries_from(&less, &t, del, del_count);
	for (size_t i = 0; i < more.count && rc == 0; i++) {
		write_entry(&b, &t, &more.v[i], true);
		rc = nl_send_if_full(t.seg.nl, &b, e);
	}
	for (size_t i = 0; i < less.count && rc == 0; i++) {
		if (more.count > 0 &&
		    bsearch(&less.v[i], more.v, more.count, sizeof(*more.v), compare_keys) != NULL)
			continue;
		write_entry(&b, &t, &less.v[i], false);
		rc = nl_send_if_full(t.seg.nl, &b, e);
	}
	return rc < 0 ? rc : nl_send(t.seg.nl, &b, e);
}

struct reading {
	const struct table *t;
	struct entries *ret;
};

static int read_entry(void *arg, const struct nlmsghdr *m)
{
	struct reading *r = arg;
	const struct nlattr *a[NDA_MAX + 1];
	const struct ndmsg *nd = nl_message(m, RTM_NEWNEIGH, sizeof *nd, a, NDA_MAX);
	struct entry x = {0};

	if (!nd) /* after a restart of the dump, sorting removes the duplicates */
		return 0;
	if (nd->ndm_ifindex != r->t->tunnel.index || a[NDA_LLADDR] == NULL ||
	    nl_len(a[NDA_LLADDR]) != sizeof(x.mac))
		return 0;
	memcpy(&x.mac, nl_data(a[NDA_LLADDR]), sizeof(x.mac));
	if (nd->ndm_family != AF_BRIDGE) {
		x.kind = ENTRY_NEIGHBOUR;
		x.ip = nl_ip(a[NDA_DST]);
		if (!(nd->ndm_state & NUD_PERMANENT) || x.ip.family == 0)
			return 0;
	} else if (nd->ndm_flags & NTF_SELF) {
		x.kind = ENTRY_TUNNEL;
		x.vtep = nl_ip(a[NDA_DST]);
	} else {
		x.kind = ENTRY_BRIDGE;
		if (nd->ndm_state & NUD_PERMANENT) /* the port's own MAC */
			return 0;
	}
	entries_add(r->ret, &x);
	return 0;
}

static int read_table(const struct table *t, uint8_t family, struct entries *ret, struct err *e)
{
	struct ndmsg nd = {.ndm_family = family};
	struct reading r = {t, ret};
	auto_batch b = NL_BATCH_INIT;

	if (family == AF_BRIDGE)
		nd.ndm_ifindex = t->tunnel.index;
	nl_begin(&b, "list the peers", EAFNOSUPPORT, RTM_GETNEIGH, 0, &nd, sizeof(nd));
	if (family != AF_BRIDGE)
		nl_attr_u32(&b, NDA_IFINDEX, (uint32_t)t->tunnel.index);
	nl_end(&b);
	return nl_dump(t->seg.nl, &b, read_entry, &r, e);
}

/* Reads all of the kernel's entries and sorts them. */
static int read_tables(const struct table *t, struct entries *ret, struct err *e)
{
	int rc = read_table(t, AF_INET, ret, e);

	if (rc == 0)
		rc = read_table(t, AF_INET6, ret, e);
	if (rc == 0)
		rc = read_table(t, AF_BRIDGE, ret, e);
	entries_sort(ret);
	return rc;
}

/* Both lists are sorted, so one pass finds the missing, changed and stale entries. */
static int reconcile(const struct table *t, const struct entries *want, const struct entries *have,
		     struct net_peers_result *result, struct err *e)
{
	size_t i = 0, j = 0;
	auto_batch b = NL_BATCH_INIT;
	int rc = 0;

	while ((i < want->count || j < have->count) && rc == 0) {
		int order = i == want->count   ? 1
			    : j == have->count ? -1
					       : compare_keys(&want->v[i], &have->v[j]);

		if (order > 0) {
			write_entry(&b, t, &have->v[j++], false);
			result->removed++;
		} else if (order == 0 && same_value(&want->v[i], &have->v[j])) {
			result->kept++;
			i++, j++;
		} else {
			write_entry(&b, t, &want->v[i++], true);
			result->added++;
			j += order == 0;
		}
		rc = nl_send_if_full(t->seg.nl, &b, e);
	}
	return rc < 0 ? rc : nl_send(t->seg.nl, &b, e);
}

int net_overlay_peers_apply(const struct net_host *h, const char *id, const struct net_peer *peers,
			    size_t count, struct net_peers_result *ret, struct err *e)
{
	CLEANUP(table_close) struct table t = {.seg = SEGMENT_INIT};
	struct net_peers_result result = {0};
	auto_entries want = {0}, have = {0};
	int rc = check_peers(peers, count, e);

	if (rc == 0)
		rc = table_open(h, id, &t, e);
	if (rc == 0)
		rc = read_tables(&t, &have, e);
	if (rc < 0)
		return rc;
	entries_from(&want, &t, peers, count);
	rc = reconcile(&t, &want, &have, &result, e);
	if (rc == 0 && ret != NULL)
		*ret = result;
	return rc;
}

static int entry_check(const struct entries *have, const struct entry *x, struct err *e)
{
	const struct entry *found =
		have->count ? bsearch(x, have->v, have->count, sizeof *x, compare_keys) : NULL;
	bool neighbour = x->kind == ENTRY_NEIGHBOUR;
	char key[NET_IP_TEXT];

	if (found && same_value(found, x))
		return 0;
	return err_set(e, -ESTALE, "the %s entry of %s is %s",
		       neighbour ? "neighbour" : "forwarding",
		       neighbour ? net_ip_format(&x->ip, key) : net_mac_format(&x->mac, key),
		       found ? "wrong" : "missing");
}

int net_overlay_peers_check(const struct net_host *h, const char *id, const struct net_peer *peers,
			    size_t count, struct err *e)
{
	CLEANUP(table_close) struct table t = {.seg = SEGMENT_INIT};
	auto_entries want = {0}, have = {0};
	int rc = table_open(h, id, &t, e);

	if (rc < 0)
		return rc;
	rc = read_tables(&t, &have, e);
	entries_from(&want, &t, peers, count);
	for (size_t i = 0; i < want.count && rc == 0; i++)
		rc = entry_check(&have, &want.v[i], e);
	return rc;
}
