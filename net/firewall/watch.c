/*
 * Reads nftables change notifications.
 *
 * Each transaction ends with an NFT_MSG_NEWGEN message that names the netlink port that sent it.
 * Our own transactions are not reported.
 */
#include "net/firewall/watch.h"

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "net/firewall/nft.h"
#include "net/kernel/netlink.h"

#define WATCH_ATTRS 3 /* the highest attribute type that is used */

int net_watch_open(const struct net_host *h, struct net_watch *ret, struct err *e)
{
	struct sockaddr_nl any = {.nl_family = AF_NETLINK};
	int group = NFNLGRP_NFTABLES, rc = net_host_check(h, e);

	*ret = NET_WATCH_INIT;
	if (rc == 0)
		rc = nl_open(h->netns_fd, NETLINK_NETFILTER, &ret->fd, e);
	if (rc < 0)
		return rc;
	/* An unbound socket receives no multicast messages. */
	if (bind(ret->fd, (struct sockaddr *)&any, sizeof any) < 0 ||
	    setsockopt(ret->fd, SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, &group, sizeof group) < 0) {
		rc = err_sys(e, "cannot watch the host's nftables rules");
		net_watch_close(ret);
		return rc;
	}
	(void)snprintf(ret->table, sizeof ret->table, "shoal_%s", h->tag);
	return 0;
}

void net_watch_close(struct net_watch *w)
{
	fd_close_at(&w->fd);
}

static bool is_text(const struct nlattr *a, const char *text)
{
	return a && nl_len(a) == strlen(text) + 1 && memcmp(nl_data(a), text, nl_len(a)) == 0;
}

/* Our tables are named shoal_TAG, or shoal_TAG_ and a suffix. */
static bool is_own_table(const struct net_watch *w, const struct nlattr *a)
{
	const size_t n = strlen(w->table);

	return is_text(a, w->table) ||
	       (a && nl_len(a) > n && memcmp(nl_data(a), w->table, n) == 0 &&
		((const char *)nl_data(a))[n] == '_');
}

static void transaction_end(struct net_watch *w, uint32_t port, struct net_rules_seen *seen)
{
	if (nft_commit_is_own(port, clock_mono_ms())) {
		w->guard = w->open_guard;
	} else {
		seen->own |= w->open.own;
		seen->forward |= w->open.forward;
		seen->firewalld |= w->open.firewalld;
		seen->others = true;
	}
	w->open = (struct net_rules_seen){0};
	w->open_guard = w->guard;
}

static void take(struct net_watch *w, const struct nlmsghdr *m, struct net_rules_seen *seen)
{
	const struct nlattr *a[WATCH_ATTRS + 1];
	bool ours;

	if (NFNL_SUBSYS_ID(m->nlmsg_type) != NFNL_SUBSYS_NFTABLES ||
	    !nl_message(m, 0, sizeof(struct nfgenmsg), a, WATCH_ATTRS))
		return;
	/* the table name is attribute 1 in all object messages */
	ours = is_own_table(w, a[NFTA_TABLE_NAME]);
	switch (NFNL_MSG_TYPE(m->nlmsg_type)) {
	case NFT_MSG_NEWGEN:
		transaction_end(w, m->nlmsg_pid, seen);
		break;
	case NFT_MSG_NEWTABLE:
		w->open.firewalld |= is_text(a[NFTA_TABLE_NAME], "firewalld");
		break;
	case NFT_MSG_NEWCHAIN:
		w->open_guard |= ours && is_text(a[NFTA_CHAIN_NAME], NFT_GUARD);
		break;
	case NFT_MSG_DELCHAIN:
		w->open_guard &= !(ours && is_text(a[NFTA_CHAIN_NAME], NFT_GUARD));
		w->open.own |= ours;
		break;
	case NFT_MSG_DELRULE:
		w->open.forward |= is_text(a[NFTA_RULE_TABLE], "filter") &&
				   is_text(a[NFTA_RULE_CHAIN], "FORWARD");
		w->open.own |= ours;
		break;
	case NFT_MSG_DELTABLE:
	case NFT_MSG_DELSET:
	case NFT_MSG_DELSETELEM:
		w->open.own |= ours;
		break;
	default:
		break;
	}
}

/* Reads one datagram. Returns false if there are no more. */
static bool read_some(struct net_watch *w, char *p, struct net_rules_seen *seen)
{
	struct sockaddr_nl from = {0};
	struct iovec iov = {p, LIMIT_RULES_MESSAGE};
	struct msghdr mh = {
		.msg_name = &from,
		.msg_namelen = sizeof from,
		.msg_iov = &iov,
		.msg_iovlen = 1,
	};
	ssize_t n = recvmsg(w->fd, &mh, MSG_DONTWAIT);

	if (n < 0 && errno == ENOBUFS)
		seen->lost = true;
	if (n < 0)
		return errno == ENOBUFS || errno == EINTR;
	if (from.nl_pid)
		return true;
	seen->lost |= (mh.msg_flags & MSG_TRUNC) != 0;
	for (const struct nlmsghdr *m = (const struct nlmsghdr *)p; NLMSG_OK(m, n);
	     m = NLMSG_NEXT(m, n))
		take(w, m, seen);
	return true;
}

void net_watch_read(struct net_watch *w, struct net_rules_seen *seen)
{
	auto_free char *p = xmalloc(LIMIT_RULES_MESSAGE);

	for (unsigned i = 0; i < LIMIT_RULES_MESSAGES && read_some(w, p, seen); i++)
		;
}
