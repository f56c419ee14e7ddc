/*
 * Limits of the networks of a host: links, firewall rules, DNS and ports.
 */
#pragma once

#define LIMIT_NETLINK_MESSAGE 1024      /* bytes of one netlink request that we build */
#define LIMIT_NETLINK_BATCH (64u << 10) /* bytes of requests sent to the kernel at once */
#define LIMIT_NET_PEERS (1u << 18)      /* peers of one overlay: what its VXLAN table may hold */
#define LIMIT_PEERS_TABLE (64u << 20)   /* bytes of one overlay's whole table */
#define LIMIT_NFT_SCRIPT (4u << 20)     /* bytes of one nftables transaction */
#define LIMIT_RULES_MESSAGE (32u << 10) /* bytes of one message of changed rules */
#define LIMIT_RULES_MESSAGES 512        /* of these taken in one turn of the loop */
#define LIMIT_RULES_PAUSE_MS 200        /* milliseconds between two looks at rules */
#define LIMIT_RULES_AGAIN_MS 5000       /* milliseconds until that is tried again */
#define LIMIT_RULES_WARN_MS 60000       /* milliseconds between two lines of the log about that */
#define LIMIT_RULES_CHECK_MS 2000       /* milliseconds between two searches for what blocks us */
#define LIMIT_VERDICT_STEPS (1u << 20)  /* rules looked at to know what becomes of one packet */
#define LIMIT_DEFAULT_POOLS 64          /* address pools of a swarm */
#define LIMIT_PROXY_PORTS 64            /* ports that the label shoal.publish.proxy lists */
#define LIMIT_RELAY_CONNECTIONS 8192    /* of one container with the PROXY protocol, at a time */
#define LIMIT_DNS_RECORDS 2048          /* addresses of one name that a lookup may give */
#define LIMIT_DNS_UPSTREAMS 8           /* upstream servers of a container */
#define LIMIT_DNS_INFLIGHT 1024         /* forwarded questions in flight, all containers */
#define LIMIT_DNS_SANDBOX_INFLIGHT 256  /* forwarded questions in flight of one container */
#define LIMIT_DNS_CLIENTS 32            /* TCP connections to one container's server */
#define LIMIT_DNS_IDLE_MS 10000         /* milliseconds a silent TCP connection is kept */
#define LIMIT_RESOLV_CONF (64u << 10)   /* bytes of a resolv.conf, hosts or hostname file */
#define LIMIT_NETWORK_NAME 128          /* characters of the name of a network of one host */
#define LIMIT_CONTAINER_LINKS 64        /* links of a container in one network */
#define LIMIT_LINK_LOCAL 16             /* link-local addresses that are given to one endpoint */
#define LIMIT_LINK_OPENINGS 8192        /* ports that all links of a host open under icc=false */
#define LIMIT_LINK_PORTS 32             /* ports of a linked container that variables tell of */
#define LIMIT_NODE_LEASES 512           /* endpoints of a node's single containers in overlays */
#define LIMIT_LEASE_ALIASES 1024        /* bytes of the aliases of one of them */
#define LIMIT_LEASE_REQUEST 2048        /* bytes of all that a node asks for one of them */
#define LIMIT_LEASE_TAKE_MS 15000       /* a container waits for the managers' addresses */
#define LIMIT_LEASE_RETURN_MS 2000      /* and for them to take these back */
#define LIMIT_NETWORKS 4096             /* networks of one host */
#define LIMIT_PORT_USER_STEPS 200000    /* sockets and descriptors read to name who has a port */
#define LIMIT_LAN_SUBNETS 64            /* subnets of one macvlan or ipvlan network */
#define LIMIT_BRIDGE_TRUSTED 8          /* interfaces of the host that one bridge trusts */
#define LIMIT_PORT_TRIES 16           /* free ports of IPv4 tried until one is free over IPv6 too */
#define LIMIT_RELAY6TO4_CLIENTS 4096  /* relayed from IPv6 to IPv4 on a host: of TCP, and of UDP */
#define LIMIT_RELAY6TO4_IDLE_MS 90000 /* until such a client of UDP is forgotten */
#define LIMIT_HOST_ROUTES 16384  /* into one private range, and to elsewhere, taken one by one */
#define LIMIT_HOST_DEVICES 65536 /* network interfaces of a host, and their addresses */
