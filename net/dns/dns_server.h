/*
 * The embedded DNS server, which every container reaches at 127.0.0.11.
 *
 * A sandbox is the server's state for one container. Names are resolved by a callback that answers
 * from memory, and unknown names are forwarded to the container's upstream servers. The server runs
 * on the event loop and knows nothing about services or containers.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/err.h"
#include "base/addr.h"
#include "net/dns/dns_msg.h"

/*
 * Docker uses 600 s. But addresses change with their tasks, and a client that cached for minutes
 * would keep using a dead one. A query costs only a loopback round trip, so a short TTL is cheap.
 */
#define DNS_TTL_S 5

struct dns_records {
	uint8_t family;     /* of the requested addresses; 0: not an address query */
	struct net_ip *ips; /* owned by the server; holds LIMIT_DNS_RECORDS */
	size_t count;
	struct dns_service *services; /* for SRV; holds as many */
	size_t service_count;
	char ptr[DNS_NAME_TEXT]; /* for PTR: the name, or "" */
};

/* Adds an address, unless it is of another family or the list is full. */
void dns_records_add(struct dns_records *r, const struct net_ip *ip);
/* Adds an SRV record. What `s` points to must stay valid for this event-loop iteration. */
void dns_records_add_service(struct dns_records *r, const struct dns_service *s);

enum dns_outcome {
	DNS_UNKNOWN, /* not our name: forward the query if that is allowed */
	DNS_FOUND,   /* reply with the records, even if there are none */
	DNS_NO_NAME, /* our domain, but no such name: reply NXDOMAIN */
};

/*
 * Resolves an A, AAAA, PTR or SRV query. Runs on the event loop and must not block. `name` is in
 * lower case without a trailing dot. `ip` is the queried address for PTR, and otherwise NULL. The
 * callback may add addresses of both families; the server filters and shuffles them.
 */
typedef enum dns_outcome (*dns_lookup_fn)(void *arg, const char *name, uint16_t type,
					  const struct net_ip *ip, struct dns_records *ret);

struct dns_upstream {
	struct net_ip ip;
	uint16_t port; /* 0 means 53 */
	bool inside;   /* query it from the container's namespace, not the host's */
};

struct dns_sandbox_options {
	dns_lookup_fn lookup;
	void *arg;
	/* Copied, and tried in order. At most LIMIT_DNS_UPSTREAMS. */
	const struct dns_upstream *upstreams;
	size_t upstream_count;
	bool internal;     /* only on internal networks: use only `inside` upstreams */
	bool follows_host; /* the upstreams are the host's, and change with its resolv.conf */
	bool keep_single;  /* the user set ndots: do not forward single-label A and AAAA queries */
	unsigned timeout_ms; /* for the last upstream, and for all before it; 0 means 4000 */
	unsigned idle_ms;    /* idle timeout of TCP connections; 0 means LIMIT_DNS_IDLE_MS */
};

struct dns_server;
struct dns_sandbox;
typedef void (*dns_close_fn)(void *arg);

/* Creates the daemon's only server, which limits the queries in flight across all containers. */
int dns_server_new(uv_loop_t *loop, struct dns_server **ret, struct err *e);
/* Closes all sandboxes, then calls `cb` (which may be NULL) and frees the server. */
void dns_server_close(struct dns_server *s, dns_close_fn cb, void *arg);

/*
 * Starts serving one container. `udp_fd` and `tcp_fd` are bound in its namespace, by
 * dns_sockets_open() or by the shim. Takes ownership of both, even on failure. `tcp_fd` may be -1.
 */
int dns_sandbox_new(struct dns_server *s, int udp_fd, int tcp_fd,
		    const struct dns_sandbox_options *o, struct dns_sandbox **ret, struct err *e);
/* Replaces the options, for example after a network was connected. Queries in flight continue. */
int dns_sandbox_update(struct dns_sandbox *d, const struct dns_sandbox_options *o, struct err *e);
/*
 * Closes the sandbox. No callback runs after this returns; the event loop frees the memory later.
 */
void dns_sandbox_close(struct dns_sandbox *d);

/*
 * Opens a UDP and a listening TCP socket on 127.0.0.11 in the container's namespace. They use
 * ephemeral ports, so that the container can run its own name server on 0.0.0.0:53. The caller
 * closes them. Blocks, so call it on the thread pool.
 */
int dns_sockets_open(int netns_fd, int *ret_udp_fd, int *ret_tcp_fd, struct err *e);
/*
 * Redirects 127.0.0.11:53 in the container's namespace to the ports of these sockets. The rewrite
 * is stateless, so it does not enable connection tracking in the container. Sockets on port 53,
 * which older shims hold, need no rules. Otherwise it may be called again with other sockets.
 * `docker_rules` adds Docker's iptables chain DOCKER_OUTPUT, which does enable connection tracking.
 * So does the redirect in a user namespace, which uses NAT.
 * Blocks, so call it on the thread pool.
 */
int dns_redirect(int netns_fd, int udp_fd, int tcp_fd, bool docker_rules, struct err *e);
