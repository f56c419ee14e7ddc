/*
 * Detects and repairs drift: differences between the kernel's state and what Shoal has set.
 *
 * A check is a function that reads the kernel, calls drift_found() for each difference, and repairs
 * it only if that returns true. The same code thus serves the reconciler, which repairs, and
 * "shoal network trace", which only reports. A check that finds nothing must write nothing.
 */
#pragma once

#include "base/table/table.h"
#include "net/kernel/link.h"

struct drift_finding {
	char *text;    /* such as "interface shoal0 is down"; also the key for backoff */
	bool repaired; /* drift_found() returned true */
};

/* The options and results of one run of checks. A zeroed one only reports. */
struct net_drift {
	bool repair;
	bool thorough;    /* also compare large tables, such as an overlay's peers */
	struct strs held; /* findings that must not be repaired now, because of backoff */
	LIST_OF(struct drift_finding) found;
	LIST_OF(int) watched; /* see drift_watch() */
};
void drift_done(struct net_drift *d);

/*
 * Records that `object` differs. The format completes the statement, as in "is missing". Returns
 * whether the caller must repair it now.
 */
bool drift_found(struct net_drift *d, const char *object, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/*
 * Requests another check whenever the kernel reports a change to this link of the host's namespace,
 * or to its addresses, routes, sysctls or bridge ports.
 */
void drift_watch(struct net_drift *d, int index);

/*
 * Checks and repairs a numeric sysctl in the calling thread's namespace. `path` is relative to
 * /proc/sys/net. One that does not exist is ignored.
 */
int drift_sysctl(struct net_drift *d, const char *path, int want, struct err *e);

/* The desired state of a link, which must also be up. Members that are zero are not checked. */
struct link_want {
	const char *name;
	const char *alias; /* also finds the link if it was renamed */
	const char *label; /* what messages call it; NULL: "interface NAME" */
	int master;
	unsigned mtu;
	unsigned flags; /* further IFF_* flags that must be set */
	uint32_t group;
	struct net_mac mac;
};

/*
 * Checks and repairs a link, and stores its state in `ret`. Returns 1 if it was changed, after
 * which its routes and bridge port options may be gone, and 0 if not. Returns -ENODEV, without a
 * finding and without setting `e`, if the link does not exist.
 */
int drift_link(struct net_drift *d, int nl, const struct link_want *want, struct link *ret,
	       struct err *e);
/* Like drift_link(), for a link that the caller has already read into `l`. */
int drift_link_compare(struct net_drift *d, int nl, const struct link_want *want, struct link *l,
		       struct err *e);

/* Checks and repairs one address of a link. Does nothing if its family is 0. */
int drift_address(struct net_drift *d, int nl, const struct link *l, const struct net_prefix *p,
		  struct err *e);

/*
 * Returns 1 if `table` has a route to exactly `to` through the link, 0 if not, or -errno. It stays
 * cheap on a host with a full BGP table as long as the route exists.
 */
int route_exists(int nl, uint32_t table, int index, const struct net_prefix *to, struct err *e);
