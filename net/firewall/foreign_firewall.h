/*
 * Allows container traffic through the host's other firewalls.
 *
 * An accept in Shoal's table cannot override a drop in another table, so iptables and firewalld
 * must be told to accept what Shoal's bridges forward. The agent does this before it creates its
 * first bridge, and again if the rules are lost.
 */
#pragma once

#include <stddef.h>

#include "base/buf.h"
#include "net/kernel/host.h"

#define DOCKER_USER "DOCKER-USER" /* the chain for the operator's rules about containers */

/*
 * Inserts rules that accept traffic of all Shoal bridges at the top of the iptables and ip6tables
 * FORWARD chains, where Docker and ufw drop, unless they exist. It creates DOCKER-USER, whose rules
 * come first if h->firewalled is set. Runs the host's iptables binary, which knows whether the host
 * uses the legacy or the nftables backend. Returns 0 if it is not installed.
 */
int net_foreign_iptables(const struct net_host *h, struct err *e);

/*
 * Appends the output of `iptables -S` or `ip6tables -S` in the calling thread's namespace. Returns
 * -ENOENT if the program is not installed.
 */
int net_foreign_rules(uint8_t family, struct buf *ret);
/* Returns whether that namespace has the filter table of iptables-legacy. It runs no program. */
bool net_foreign_legacy_in_use(void);
/* Returns whether its chain DOCKER-USER has more than Docker's RETURN. It runs iptables. */
bool net_foreign_has_user_rules(void);

/*
 * Adds the devices that are in no zone yet to firewalld's `trusted` zone, if firewalld has an
 * nftables table in the host's namespace. Docker does the same with a zone of its own. The setting
 * lasts only until firewalld restarts; see net_rules_seen.firewalld. Runs firewall-cmd, for up to
 * FIREWALLD_TIMEOUT_S seconds per device.
 */
int net_foreign_firewalld(const struct net_host *h, const char *const *devices, size_t n,
			  struct err *e);
