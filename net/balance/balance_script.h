/*
 * Turns a load balancer change into one nftables transaction.
 *
 * Each service is described as a list of set and map elements, and the script is the difference
 * between the old and the new list. Internal to net.
 *
 * A "site" is a user of the balancer: an overlay's virtual IPs or the routing mesh. A "pool" is a
 * group of backends. A new connection passes three maps:
 * - a map of the site marks the packet with its pool;
 * - `ways` maps the mark to a chain that picks a share;
 * - `shares` maps the mark and the share to a backend's address.
 */
#pragma once

#include "base/buf.h"
#include "net/balance/balance.h"

/* A pool's mark is one of these plus the service's number. Only a flow's first packet is marked. */
#define MARK_TASKS 0x73900000u
#define MARK_NODES 0x73a00000u

struct balance_item;
struct balance_items {
	struct balance_item *v;
	size_t n;
};

/* Adds an element of a set ("KEY") or of a map ("KEY : VALUE"). `set` must be a static string. */
__attribute__((format(printf, 3, 4))) void balance_item(struct balance_items *items,
							const char *set, const char *fmt, ...);

struct balance_pool {
	const char *name; /* the kind of pool; prefix of its chains' names */
	uint32_t mark;
	const struct net_backends *ends;
	const char *before, *after; /* rule text around the chosen address; NULL: "dnat to", "" */
	bool skip_here; /* omit local backends, so that their shares return to the calling chain */
};
/* Adds the pool's chain and its elements. An empty pool rejects connections. */
void balance_pool(struct balance_items *items, const struct net_service *s,
		  const struct balance_pool *pool);

/* The parts of the ruleset that are specific to a site. */
struct balance_site {
	const void *arg;
	/*
	 * Appends the site's sets and chains inside a table block. May use $ip and $addr, and send
	 * marked packets to the chain select_backend.
	 */
	void (*base)(const void *arg, uint8_t family, struct buf *ret);
	void (*items)(const struct net_service *s, struct balance_items *ret);
	bool has[2]; /* has an IPv4, an IPv6 table; may change only in a full rewrite */
};

/* Appends the commands for the tables `ip shoal_TAG` and `ip6 shoal_TAG`. */
void balance_script(const char *tag, const struct balance_site *site, const struct net_change *c,
		    struct buf *ret);
/* Appends `text`, replacing $ip with "ip" or "ip6" and $addr with the family's address type. */
void balance_text(struct buf *ret, uint8_t family, const char *text);
/* Runs the script in the calling thread's namespace, unless it is empty. */
int balance_run(struct buf *script, struct err *e);
