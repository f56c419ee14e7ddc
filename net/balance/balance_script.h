/*
 * A change of a balancer as one nftables transaction. Each service is described as a list of map
 * elements; what differs between two such lists is what the kernel is told. Internal to net.
 *
 * A connection's way through a table: a map of the site gives the packet the mark of a *pool*;
 * `ways` leads from that mark to a chain that draws a share; `shares` gives that share's address.
 */
#pragma once

#include "base/buf.h"
#include "net/balance/balance.h"

/* A pool's mark is one of these and the service's number. Only first packets carry it. */
#define MARK_TASKS 0x73900000u
#define MARK_NODES 0x73a00000u

struct balance_item;
struct balance_items {
	struct balance_item *v;
	size_t n;
};

/* Adds an element of a set ("KEY") or of a map ("KEY : VALUE"). `set` is a constant. */
__attribute__((format(printf, 3, 4))) void balance_item(struct balance_items *items,
							const char *set, const char *fmt, ...);

struct balance_pool {
	const char *name; /* of its kind, with which its chains' names begin */
	uint32_t mark;
	const struct net_backends *ends;
	const char *before, *after; /* its rule around the address drawn; NULL: "dnat to", "" */
	bool skip_here;             /* shares of ends on this node return to the calling chain */
};
/* Adds the pool's shares and way. Without ends its connections are refused. */
void balance_pool(struct balance_items *items, const struct net_service *s,
		  const struct balance_pool *pool);

/* What is a site's own. */
struct balance_site {
	const void *arg;
	/* Appends its sets and chains in a table's block. $ip and $addr stand for the family's. */
	void (*base)(const void *arg, uint8_t family, struct buf *ret);
	void (*items)(const struct net_service *s, struct balance_items *ret);
	bool has[2]; /* a table for IPv4, for IPv6; this changes only with a whole change */
};

/* Appends the commands for the tables `ip shoal_TAG` and `ip6 shoal_TAG`. */
void balance_script(const char *tag, const struct balance_site *site, const struct net_change *c,
		    struct buf *ret);
/* Appends the text with the family's words for $ip and $addr. */
void balance_text(struct buf *ret, uint8_t family, const char *text);
/* Runs it in the thread's namespace, unless it is empty. */
int balance_run(struct buf *script, struct err *e);
