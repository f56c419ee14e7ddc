/*
 * Addresses and routes of links, as declared in link.h.
 */
#include <linux/rtnetlink.h>
#include <string.h>

#include "net/kernel/link.h"

/* IFA_PROTO of an address that we added to a foreign link (Linux 5.18 and later) */
#define ADDR_LENT 0x73

static void addr_begin(struct nl_batch *b, const char *what, int tolerate, uint16_t type,
		       uint16_t flags, int index, const struct net_prefix *p)
{
	struct ifaddrmsg ifa = {
		.ifa_family = p->ip.family,
		.ifa_prefixlen = p->len,
		.ifa_scope = RT_SCOPE_UNIVERSE,
		.ifa_index = (unsigned)index,
		/*
		 * Allocated addresses are unique, so duplicate address detection only adds delay.
		 */
		.ifa_flags = p->ip.family == AF_INET6 ? IFA_F_NODAD : 0,
	};

	nl_begin(b, what, tolerate, type, flags, &ifa, sizeof(ifa));
	nl_attr_ip(b, IFA_LOCAL, &p->ip);
	nl_attr_ip(b, IFA_ADDRESS, &p->ip);
}

static void addr_add_begin(struct nl_batch *b, int index, const struct net_prefix *p)
{
	struct net_prefix broadcast = *p;

	addr_begin(b, "add an address to an interface", 0, RTM_NEWADDR,
		   NLM_F_CREATE | NLM_F_REPLACE, index, p);
	if (p->ip.family == AF_INET && p->len < 31) {
		for (unsigned bit = p->len; bit < 32; bit++)
			broadcast.ip.b[bit / 8] |= (uint8_t)(0x80 >> (bit % 8));
		nl_attr_ip(b, IFA_BROADCAST, &broadcast.ip);
	}
}

void link_addr_add(struct nl_batch *b, int index, const struct net_prefix *p)
{
	addr_add_begin(b, index, p);
	nl_end(b);
}

static void addr_delete(struct nl_batch *b, int index, const struct net_prefix *p)
{
	addr_begin(b, "remove an address from an interface", EADDRNOTAVAIL, RTM_DELADDR, 0, index,
		   p);
	nl_end(b);
}

/* Iterates over a link's addresses of one family, except those with link scope. */
struct addr_walk {
	int index;
	uint8_t family;
	void (*fn)(void *arg, const struct net_prefix *p, bool lent);
	void *arg;
};

static int addr_take(void *arg, const struct nlmsghdr *m)
{
	const struct addr_walk *w = arg;
	const struct nlattr *a[IFA_MAX + 1];
	const struct ifaddrmsg *ifa = nl_message(m, RTM_NEWADDR, sizeof *ifa, a, IFA_MAX);
	struct net_prefix p;

	if (!ifa)
		return 0;
	p.ip = nl_ip(a[IFA_LOCAL] != NULL ? a[IFA_LOCAL] : a[IFA_ADDRESS]);
	p.len = ifa->ifa_prefixlen;
	if ((int)ifa->ifa_index == w->index && p.ip.family == w->family &&
	    ifa->ifa_scope != RT_SCOPE_LINK)
		w->fn(w->arg, &p, nl_u8(a[IFA_PROTO]) == ADDR_LENT);
	return 0;
}

static int addr_each(int nl, struct addr_walk *w, struct err *e)
{
	struct ifaddrmsg ifa = {.ifa_family = w->family, .ifa_index = (unsigned)w->index};
	auto_batch b = NL_BATCH_INIT;

	nl_begin(&b, "list an interface's addresses", EAFNOSUPPORT, RTM_GETADDR, 0, &ifa,
		 sizeof(ifa));
	nl_end(&b);
	return nl_dump(nl, &b, addr_take, w, e);
}

struct wanted {
	const struct net_prefix *address;
	bool found;
};

static void wanted_note(void *arg, const struct net_prefix *p, bool lent)
{
	struct wanted *w = arg;

	(void)lent;
	w->found |= p->len == w->address->len && net_ip_equal(&p->ip, &w->address->ip);
}

int link_addr_has(int nl, int index, const struct net_prefix *p, struct err *e)
{
	struct wanted w = {.address = p};
	int rc = addr_each(nl, &(struct addr_walk){index, p->ip.family, wanted_note, &w}, e);

	return rc < 0 ? rc : w.found;
}

struct others {
	struct nl_batch *b; /* collects the delete requests */
	int index;
	const struct net_prefix *keep;
	size_t n;
};

static void drop_other(void *arg, const struct net_prefix *p, bool lent)
{
	struct others *o = arg;

	(void)lent;
	for (size_t i = 0; i < o->n; i++)
		if (p->len == o->keep[i].len && net_ip_equal(&p->ip, &o->keep[i].ip))
			return;
	addr_delete(o->b, o->index, p);
}

int link_addr_only(int nl, int index, uint8_t family, const struct net_prefix *keep, struct err *e)
{
	return link_addrs_only(nl, index, family, keep, 1, e);
}

int link_addrs_only(int nl, int index, uint8_t family, const struct net_prefix *keep, size_t n,
		    struct err *e)
{
	auto_batch removals = NL_BATCH_INIT;
	struct others o = {.b = &removals, .index = index, .keep = keep, .n = n};
	int rc;

	rc = addr_each(nl, &(struct addr_walk){index, family, drop_other, &o}, e);
	return rc < 0 ? rc : nl_send(nl, &removals, e);
}

struct loan {
	const struct net_prefix *address;
	bool lent, others; /* we added the address; the link has others in its subnet */
};

static void loan_note(void *arg, const struct net_prefix *p, bool lent)
{
	struct loan *l = arg;

	if (lent && net_ip_equal(&p->ip, &l->address->ip))
		l->lent = true;
	else if (net_prefix_contains(l->address, &p->ip))
		l->others = true;
}

bool link_addr_needs_loan(int nl, int index, const struct net_prefix *p)
{
	struct loan has = {.address = p};

	return addr_each(nl, &(struct addr_walk){index, p->ip.family, loan_note, &has}, NULL) ==
		       0 &&
	       !has.lent && !has.others;
}

int link_addr_lend(int nl, int index, const struct net_prefix *p, bool on, struct err *e)
{
	struct loan has = {.address = p};
	auto_batch b = NL_BATCH_INIT;
	int rc;

	if (p->ip.family == 0)
		return 0;
	rc = addr_each(nl, &(struct addr_walk){index, p->ip.family, loan_note, &has}, e);
	/*
	 * If the link has other addresses in the subnet, ours is not needed, and removing it as the
	 * primary address would make the kernel remove the secondary ones too.
	 */
	if (rc < 0 || has.others || has.lent == on)
		return rc;
	if (on) {
		addr_add_begin(&b, index, p);
		nl_attr_u8(&b, IFA_PROTO, ADDR_LENT);
		nl_end(&b);
	} else {
		addr_delete(&b, index, p);
	}
	return nl_send(nl, &b, e);
}

void link_default_route(struct nl_batch *b, int index, const struct net_ip *gateway)
{
	struct rtmsg rt = {
		.rtm_family = gateway->family,
		.rtm_table = RT_TABLE_MAIN,
		.rtm_protocol = RTPROT_BOOT,
		.rtm_scope = RT_SCOPE_UNIVERSE,
		.rtm_type = RTN_UNICAST,
	};

	nl_begin(b, "set the default route", 0, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, &rt,
		 sizeof(rt));
	if (!net_ip_equal(gateway, &(struct net_ip){.family = gateway->family}))
		nl_attr_ip(b, RTA_GATEWAY, gateway);
	nl_attr_u32(b, RTA_OIF, (uint32_t)index);
	nl_end(b);
}
