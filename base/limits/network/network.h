/*
 * Limits of the networks of a host: links, firewall rules, DNS and ports.
 */
#pragma once

#define LIMIT_NETLINK_MESSAGE 1024      /* bytes of one netlink request that we build */
#define LIMIT_NETLINK_BATCH (64u << 10) /* bytes of requests sent to the kernel at once */
#define LIMIT_NET_PEERS (1u << 18)      /* peers of one overlay: the size of its VXLAN table */
#define LIMIT_PEERS_TABLE (64u << 20)   /* bytes of one overlay's complete peer table */
#define LIMIT_NFT_SCRIPT (4u << 20)     /* bytes of one nftables transaction */
#define LIMIT_RULES_MESSAGE (32u << 10) /* bytes of one notification about changed rules */
#define LIMIT_RULES_MESSAGES 512        /* such notifications read per event-loop iteration */
#define LIMIT_RULES_PAUSE_MS 200        /* minimum time between checks of the firewall rules */
#define LIMIT_RULES_AGAIN_MS 5000       /* retry delay after a failure to restore the rules */
#define LIMIT_RULES_WARN_MS 60000       /* minimum time between warnings about changed rules */
#define LIMIT_RULES_CHECK_MS 2000       /* minimum time between searches for blocking rules */
#define LIMIT_VERDICT_STEPS (1u << 20)  /* rules evaluated to find the verdict for one packet */
#define LIMIT_DEFAULT_POOLS 64          /* address pools of a swarm */
#define LIMIT_PROXY_PORTS 64            /* ports that the label shoal.publish.proxy lists */
#define LIMIT_RELAY_CONNECTIONS 8192    /* concurrent PROXY protocol connections per container */
#define LIMIT_DNS_RECORDS 2048          /* addresses returned for one name */
#define LIMIT_DNS_UPSTREAMS 8           /* upstream servers of a container */
#define LIMIT_RESOLV_CONF (64u << 10)   /* bytes of a resolv.conf, hosts or hostname file */
#define LIMIT_NETWORK_NAME 128          /* characters of a local network's name */
#define LIMIT_CONTAINER_LINKS 64        /* links of a container in one network */
#define LIMIT_LINK_LOCAL 16             /* link-local addresses of one endpoint */
#define LIMIT_LINK_OPENINGS 8192        /* ports opened by all links on a host with icc=false */
#define LIMIT_LINK_PORTS 32             /* ports of a linked container listed in the environment */

#define LIMIT_NODE_REGISTRATIONS 512      /* of a node's standalone containers in overlays */
#define LIMIT_REGISTRATION_ALIASES 1024   /* bytes of the aliases of one */
#define LIMIT_REGISTRATION_REQUEST 2048   /* bytes of the request for one */
#define LIMIT_REGISTRATION_TAKE_MS 15000  /* wait for the managers to grant one */
#define LIMIT_REGISTRATION_RETURN_MS 2000 /* wait for the managers to release one */

#define LIMIT_NETWORKS 4096          /* networks of one host */
#define LIMIT_PORT_USER_STEPS 200000 /* sockets and descriptors scanned to find a port's owner */
#define LIMIT_LAN_SUBNETS 64         /* subnets of one macvlan or ipvlan network */
#define LIMIT_BRIDGE_TRUSTED 8       /* trusted host interfaces of one bridge */
#define LIMIT_PORT_TRIES 16 /* free IPv4 ports tried to find one that is also free on IPv6 */
#define LIMIT_RELAY6TO4_CLIENTS 4096  /* IPv6 clients relayed per host, for TCP and UDP each */
#define LIMIT_RELAY6TO4_IDLE_MS 90000 /* idle timeout of a relayed UDP client */
#define LIMIT_HOST_ROUTES 16384       /* routes listed singly per private range, and outside them */
#define LIMIT_HOST_DEVICES 65536 /* network interfaces of a host, and likewise their addresses */
