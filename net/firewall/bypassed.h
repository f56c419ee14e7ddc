/*
 * Detects firewalls that an operator may expect to filter published ports, but cannot rely on.
 *
 * Shoal inserts its accept rules above ufw's and above any jump to the chain DOCKER-USER. A rule
 * that is inserted later takes effect only until the next reload or reboot. Both firewalls live in
 * the table "filter" of iptables and ip6tables, with either backend.
 */
#pragma once

#include <jansson.h>
#include <stdint.h>

enum net_bypassed {
	NET_BYPASSED_UFW = 1 << 0,         /* ufw is active */
	NET_BYPASSED_DOCKER_USER = 1 << 1, /* that chain has more than Docker's RETURN */
	NET_LEGACY_IN_USE = 1 << 2,        /* iptables-legacy has a table "filter" */
};

/* Returns the flags for the result of listing_foreign_rules(). */
unsigned net_bypassed_nftables(const json_t *rules);
/*
 * Returns the flags for iptables-legacy in a namespace, which may be -1 for the calling thread's.
 * It starts no program and loads no kernel module.
 */
unsigned net_bypassed_legacy(int netns_fd);
/* Returns the flags for the entries of a legacy table of this address family. */
unsigned net_bypassed_entries(uint8_t family, const void *entries, size_t size);
/* Returns a static string that names the firewalls in `flags`, or NULL if there are none. */
const char *net_bypassed_name(unsigned flags);
