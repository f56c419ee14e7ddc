/*
 * Internals of the embedded DNS server.
 *
 * They are shared by dns_server.c (sandboxes and policy), dns_client.c (TCP connections from
 * containers) and dns_forward.c (queries to upstream servers). Everything runs on the event loop.
 */
#pragma once

#include <sys/queue.h>

#include "base/buf.h"
#include "base/limits/network/dns.h"
#include "base/limits/network/network.h"
#include "net/dns/dns_server.h"

struct dns_client;
struct dns_forward;
LIST_HEAD(dns_clients, dns_client);
TAILQ_HEAD(dns_forwards, dns_forward);
LIST_HEAD(dns_sandboxes, dns_sandbox);

struct dns_server {
	uv_loop_t *loop;
	struct dns_sandboxes sandboxes;
	/* open libuv handles, including those of sandboxes, clients and forwards */
	unsigned handles;
	unsigned inflight; /* forwarded queries */
	unsigned client_count;
	bool closing;
	dns_close_fn closed;
	void *closed_arg;
	struct net_ip host[LIMIT_DNS_UPSTREAMS]; /* the host's name servers */
	size_t host_count;
	uint64_t host_due_ms; /* when they must be read again */
	struct net_ip ips[LIMIT_DNS_RECORDS];
	struct dns_service services[LIMIT_DNS_RECORDS];
	uint8_t in[DNS_MESSAGE_MAX + 1];      /* shared receive buffer */
	uint8_t out[2 + DNS_MESSAGE_MAX + 1]; /* the response being built, at offset 2 */
};

/* What queries have shown about an upstream server. */
struct dns_health {
	uint64_t responses;
	bool silent; /* an attempt failed, and the server has answered nothing since it began */
};

/* A container's forwarded queries over one protocol. Some wait only while others are in flight. */
struct dns_queue {
	struct dns_forwards running, waiting;
	unsigned inflight;
	struct dns_health health[LIMIT_DNS_UPSTREAMS];
};

struct dns_sandbox {
	LIST_ENTRY(dns_sandbox) link;
	struct dns_server *server;
	uv_udp_t udp;
	uv_tcp_t tcp;
	unsigned handles; /* open handles: these two and its clients' */
	bool closing;
	struct dns_clients clients;
	unsigned client_count;
	bool accept_pending; /* libuv holds a connection for which there is no room yet */
	struct dns_queue udp_queue, tcp_queue;
	size_t waiting_bytes;
	dns_lookup_fn lookup;
	void *arg;
	struct dns_upstream upstreams[LIMIT_DNS_UPSTREAMS];
	size_t upstream_count;
	bool keep_single, follows_host;
	unsigned timeout_ms, idle_ms;
};

/* Where to send a response: to the TCP client if that is set, otherwise by UDP to `to`. */
struct dns_reply {
	struct dns_client *client;
	struct sockaddr_storage to;
};

/* Answers or forwards a query. Calls dns_reply_send() now or later, unless the query is dropped. */
void dns_handle(struct dns_sandbox *d, const struct dns_reply *r, const uint8_t *p, size_t n);
/* Sends or copies the response before returning, so `p` may point into server->out. */
void dns_reply_send(struct dns_sandbox *d, const struct dns_reply *r, const uint8_t *p, size_t n);
/* Replies with an error code and no records. */
void dns_reply_error(struct dns_sandbox *d, const struct dns_reply *r, const uint8_t *query,
		     size_t n, enum dns_rcode rcode);
/* Counts one handle as closed. Frees a closing server after the last one. */
void dns_handle_closed(struct dns_server *s);
/* Like dns_handle_closed(), for a handle of a sandbox. Frees the sandbox after its last one. */
void dns_sandbox_unref(struct dns_sandbox *d);

/*
 * Forwards a query to each upstream in turn, once there is room among the queries in flight.
 * Replies SERVFAIL if the queue is full or all upstreams fail.
 */
void dns_forward_start(struct dns_sandbox *d, const struct dns_reply *r, const uint8_t *p,
		       size_t n);
/*
 * Abandons the forwarded queries of `client`, or all of the sandbox's if it is NULL, without
 * replying.
 */
void dns_forward_cancel(struct dns_sandbox *d, const struct dns_client *client);

/* The uv_connection_cb of a sandbox's TCP socket. */
void dns_client_accept(uv_stream_t *listener, int status);
/* Sends the response to the client's outstanding query. */
void dns_client_send(struct dns_client *c, const uint8_t *p, size_t n);
void dns_client_close(struct dns_client *c);
