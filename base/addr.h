/*
 * IP addresses, prefixes and MAC addresses as plain values.
 *
 * The functions are pure and treat IPv4 and IPv6 alike. They are used by the network layer, address
 * allocation and the scheduler.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/err.h"

#define NET_IP_TEXT 46     /* bytes of a formatted address, including the NUL */
#define NET_PREFIX_TEXT 50 /* bytes of a formatted prefix, including the NUL */
#define NET_MAC_TEXT 18    /* bytes of a formatted MAC address, including the NUL */

#define NET_MTU_MIN_IP4 68   /* bytes (RFC 791) */
#define NET_MTU_MIN_IP6 1280 /* bytes (RFC 8200) */

struct net_ip {
	uint8_t family; /* AF_INET, AF_INET6, or 0 for "none" */
	uint8_t b[16];  /* network byte order; IPv4 uses the first four bytes and the rest are 0 */
};

/* An address with the length of its subnet's prefix, as in 10.0.0.5/24. */
struct net_prefix {
	struct net_ip ip;
	uint8_t len; /* bits */
};

struct net_mac {
	uint8_t b[6];
};

/* Parses an address that has no zone. Returns 0 or -EINVAL. */
int net_ip_parse(const char *text, struct net_ip *ret);
/* Formats an address, or "" for family 0. Returns `ret`. */
char *net_ip_format(const struct net_ip *ip, char ret[NET_IP_TEXT]);
bool net_ip_equal(const struct net_ip *a, const struct net_ip *b);
/* Compares by family and then by bytes. The result is like memcmp()'s. */
int net_ip_compare(const struct net_ip *a, const struct net_ip *b);
/* Returns the IPv4 address within an IPv4-mapped IPv6 address, and any other address unchanged. */
struct net_ip net_ip_unmap(struct net_ip ip);
bool net_ip_is_loopback(const struct net_ip *ip);
bool net_ip_is_link_local(const struct net_ip *ip);
/*
 * Returns whether the Internet can route to a unicast address: it is not private (RFC 1918, 4193),
 * shared (RFC 6598), for benchmarks (RFC 2544), loopback or link-local. The ranges for
 * documentation count as public, because examples use them in place of public addresses.
 */
bool net_ip_is_public(const struct net_ip *ip);
/* Returns the size of an address of this family in bytes: 4, 16 or 0. */
unsigned net_ip_size(uint8_t family);
/* Fills in a socket address and returns its length. `port` is in host byte order. */
socklen_t net_ip_sockaddr(const struct net_ip *ip, uint16_t port, struct sockaddr_storage *ret);
/* Returns 0 or -EAFNOSUPPORT. `ret_port` is in host byte order and may be NULL. */
int net_ip_from_sockaddr(const struct sockaddr *sa, struct net_ip *ret, uint16_t *ret_port);

/* Parses "address/length" and keeps the host bits. Returns 0 or -EINVAL. */
int net_prefix_parse(const char *text, struct net_prefix *ret);
char *net_prefix_format(const struct net_prefix *p, char ret[NET_PREFIX_TEXT]);
/* Returns `p` with its host bits cleared. */
struct net_prefix net_prefix_subnet(const struct net_prefix *p);
bool net_prefix_contains(const struct net_prefix *subnet, const struct net_ip *ip);
/* Returns true if the subnets share an address. Subnets of different families never do. */
bool net_prefix_overlap(const struct net_prefix *a, const struct net_prefix *b);

/* Parses six colon-separated hex bytes. Returns 0 or -EINVAL. */
int net_mac_parse(const char *text, struct net_mac *ret);
char *net_mac_format(const struct net_mac *mac, char ret[NET_MAC_TEXT]);
bool net_mac_is_zero(const struct net_mac *mac);
/*
 * Returns the MAC address that Docker derives from an IP address: 02:42 followed by its last four
 * bytes. A reused IP address thus keeps its MAC address, and existing neighbour entries stay valid.
 */
struct net_mac net_mac_from_ip(const struct net_ip *ip);
