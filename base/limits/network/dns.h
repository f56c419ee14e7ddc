/*
 * Limits of the embedded DNS server and of hosts files.
 *
 * A container's share is what it can always use, whatever the others do.
 */
#pragma once

#define LIMIT_DNS_QUERY 4096 /* bytes in a query over TCP */

#define LIMIT_HOSTS_FILE (16u << 20) /* bytes of the host's /etc/hosts */

#define LIMIT_DNS_INFLIGHT 1024        /* forwarded queries in flight for all containers */
#define LIMIT_DNS_SANDBOX_INFLIGHT 256 /* those of one container over UDP */
#define LIMIT_DNS_SANDBOX_STREAMS 16   /* over TCP; upstream servers accept few connections */
#define LIMIT_DNS_INFLIGHT_SHARE 8     /* a container's share, for each protocol */
#define LIMIT_DNS_QUEUE (1u << 20)     /* bytes for one container's further queries, which wait */
#define LIMIT_DNS_QUEUE_MS 10000       /* how long a query waits there */
#define LIMIT_DNS_SILENT_TRIES 8 /* a container's queries in flight at a server that is silent */

#define LIMIT_DNS_CLIENTS 4096         /* TCP connections from all containers */
#define LIMIT_DNS_SANDBOX_CLIENTS 1024 /* those from one container */
#define LIMIT_DNS_CLIENTS_SHARE 32     /* a container's share */
#define LIMIT_DNS_IDLE_MS 10000        /* idle timeout of such a connection */
#define LIMIT_DNS_BUSY_IDLE_MS 500     /* the same after a response, while other connections wait */
