/*
 * One synchronization of a zone's address records with the addresses that the swarm wants.
 *
 * A name is the swarm's if its marker, a TXT record in the zone, has the swarm's owner ID. That is
 * LINEAGE or LINEAGE.EPOCH, and a swarm takes over the names of its lineage's lower epochs. The
 * marker also lists the addresses that the swarm has written, and no others are changed.
 * agent/dns/README.md has the rules.
 *
 * Names are in lower-case ASCII without a final dot, and may begin with "*.". Addresses are text.
 */
#pragma once

#include "base/table/table.h"

enum dns_sync_mode {
	/* Updates `names`, and all other names in the zone that are marked as the swarm's. */
	DNS_SYNC_FOLLOW,
	/*
	 * Marks `names` and all of their addresses as the swarm's, whoever had them, and then
	 * updates them. Without `addresses`, it only marks them.
	 */
	DNS_SYNC_HAND_OVER,
	/* Deletes the swarm's addresses and markers of `names`, which must have no route. */
	DNS_SYNC_REMOVE,
	/*
	 * Changes nothing, and queries each of the zone's name servers once: `names` should have
	 * addresses, and none of `addresses`. A server that does not respond is ignored.
	 */
	DNS_SYNC_CHECK,
};

struct dns_sync {
	enum dns_sync_mode mode;
	bool plan;                /* report the changes without making them */
	struct bytes credentials; /* the secret's data */
	char *zone;               /* as configured; it may be a subdomain of the provider's zone */
	struct strs zones; /* all configured zones; names in a longer one are not this zone's */
	char *swarm;       /* its owner ID */
	struct strs names;
	/* For all names, of both families. Of each, the first LIMIT_DNS_SYNC_ADDRESSES are used. */
	struct strs addresses;
	uint32_t ttl_s; /* at Cloudflare at least 60 */
};
extern const struct table dns_sync_table;

/* With `plan`, the state is the one that the name would have. */
enum dns_name_state {
	DNS_NAME_CURRENT, /* nothing needs to change */
	DNS_NAME_CHANGED, /* its addresses, its TTL or its marker have changed */
	DNS_NAME_WAITING, /* an ACME order has a placeholder there; repeat the request soon */
	/* The following states need the operator. In the first two, there may be changes. */
	DNS_NAME_SHARED,      /* it is the swarm's, and has unmarked addresses too */
	DNS_NAME_HELD,        /* unwanted addresses stay, because they are its last (IPv4) ones */
	DNS_NAME_FOREIGN,     /* it has addresses and no marker */
	DNS_NAME_OTHER_SWARM, /* its marker is another swarm's */
	DNS_NAME_ALIAS,       /* it has a CNAME record, or is below a DNAME record */
	DNS_NAME_DELEGATED,   /* it is in a zone of other name servers */
	DNS_NAME_WILDCARD,    /* creating it would hide a wildcard from other names or types */
	DNS_NAME_FAILED,      /* the provider has refused the change, or was not reached */
};

struct dns_name {
	char *name;
	enum dns_name_state state;
	bool unused; /* it is not among the request's names, and was found by its marker */
	struct strs addresses;      /* all that it had before the request */
	struct strs added, removed; /* after a failure, only the changes that were confirmed */
	char *reason; /* from DNS_NAME_WAITING on: a clause that explains it, without advice */
};
extern const struct table dns_name_table;

struct dns_sync_result {
	LIST_OF(struct dns_name) names; /* sorted by name; empty if the zone could not be read */
	int64_t retry_after_s;          /* if not 0, the provider refuses requests for this long */
	uint32_t requests;              /* that were sent to the provider */
	char *inactive; /* why resolvers do not query this provider for the zone, or NULL */
	/* Only for DNS_SYNC_CHECK, each NULL if there is none: a name server that */
	char *stale_server;      /* gives out one of the addresses */
	char *incomplete_server; /* has no address for one of the names */
};
extern const struct table dns_sync_result_table;

/*
 * Receives 0, or -errno and `e` if the zone could not be read or a name is DNS_NAME_FAILED. The
 * error is -EAGAIN at the provider's rate limit, and -EOPNOTSUPP for acme-dns. `result` is never
 * NULL, and is valid only during the call.
 */
typedef void (*dns_sync_done)(void *arg, int rc, const struct dns_sync_result *result,
			      const struct err *e);

/* Returns the state's name in the API, such as "other-swarm". */
const char *dns_name_state_text(enum dns_name_state state);
/* Returns 0, or -EINVAL or -EOPNOTSUPP if a secret with this data cannot change address records. */
int dns_sync_credentials_check(const struct bytes *data, struct err *e);
