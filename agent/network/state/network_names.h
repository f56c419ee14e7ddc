/*
 * The DNS names of a network.
 */
#pragma once

#include "agent/engine/engine.h"
#include "net/dns/dns_server.h"

struct networks;

/* A port with a name, for SRV. */
struct name_port {
	char *labels; /* "_http._tcp." */
	uint16_t port;
};

/* Somebody who has names in a network: an endpoint of this host, or a task anywhere. */
struct name_holder {
	LIST_OF(struct net_ip) ips;
	struct strs names; /* in lower case; they lead to `ips` */
	LIST_OF(struct name_port) ports;
	char *ptr;  /* the name to which `ips` lead */
	bool live;  /* its names are answered; otherwise they are known, but lead nowhere */
	bool early; /* the kernel has yet to hear of it, so its names lead nowhere for a moment */
	/* Answers in its place for the names that it has; or NULL. */
	const struct name_holder *frontend;
};
struct name_entry;
struct names {
	struct name_entry *entries;
};

/* Adds a name in lower case. network_name_add() drops duplicates. */
void name_holder_name(struct name_holder *h, const char *name);
void name_holder_port(struct name_holder *h, const struct port_config *p);
void name_holder_done(struct name_holder *h);
/* The holder stays the caller's and must not change while it is in. */
void network_name_add(struct names *n, struct name_holder *h);
void names_remove(struct names *n, struct name_holder *h);
void names_done(struct names *n);
/* Servers, search domains and options: of each the container's, else the daemon's. Borrowed. */
struct dns_config names_settings(const struct networks *nets, const struct container *c);
/* dns_lookup_fn; `arg` is the struct net_sandbox that asks. */
enum dns_outcome names_lookup(void *arg, const char *name, uint16_t type, const struct net_ip *ip,
			      struct dns_records *ret);
