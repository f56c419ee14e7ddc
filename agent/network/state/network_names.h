/*
 * The DNS names of a network.
 *
 * Each network has an index from names to their holders, from which the embedded DNS server answers
 * the queries of containers.
 */
#pragma once

#include "agent/engine/engine.h"
#include "net/dns/dns_server.h"

struct networks;

/* A named port, for SRV records. */
struct name_port {
	char *labels; /* "_http._tcp." */
	uint16_t port;
};

/* Something that has names in a network: a local endpoint, a service, or a task on any node. */
struct name_holder {
	LIST_OF(struct net_ip) ips;
	struct strs names; /* lowercase; they resolve to `ips` */
	LIST_OF(struct name_port) ports;
	char *stack;   /* the stack of its service, or NULL */
	char *ptr;     /* the name for reverse lookups of `ips` */
	bool live;     /* if false, its names are known but do not resolve */
	bool early;    /* not programmed into the kernel yet, so its names do not resolve */
	bool reserved; /* a virtual IP, which its names resolve to if nothing else answers */
	bool unready;  /* it is live, but never stands in for its service's virtual IP */
	bool canary;   /* see struct session_peer */
	uint32_t canary_weight;
	/*
	 * The service's virtual IP, which takes precedence for the names that both have. May be
	 * NULL.
	 */
	const struct name_holder *frontend;
};
struct name_entry;
struct names {
	struct name_entry *entries;
};

/* Adds a name in lowercase. network_name_add() drops duplicates. */
void name_holder_name(struct name_holder *h, const char *name);
void name_holder_port(struct name_holder *h, const struct port_config *p);
void name_holder_done(struct name_holder *h);
/* Indexes the holder. The caller still owns it and must not change it until names_remove(). */
void network_name_add(struct names *n, struct name_holder *h);
void names_remove(struct names *n, struct name_holder *h);
void names_done(struct names *n);
/*
 * Returns the DNS servers, search domains and options for a container. Each list is the container's
 * if it has one, and otherwise the daemon's. The lists are borrowed.
 */
struct dns_config names_settings(const struct networks *nets, const struct container *c);
/* Answers a query, as a dns_lookup_fn. `arg` is the client's struct net_sandbox. */
enum dns_outcome names_lookup(void *arg, const char *name, uint16_t type, const struct net_ip *ip,
			      struct dns_records *ret);
