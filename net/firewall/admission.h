/*
 * Lets the host's firewall decide who reaches a published port.
 *
 * The packets of a published port are translated and forwarded, so they would never meet the input
 * rules in which operators open and close ports. Shoal does not copy those rules. Instead, the
 * first packet of each connection from another host enters the host twice:
 *
 * 1. It is not translated, but only labelled. The kernel therefore delivers it locally, through
 *    every input chain, exactly as if a program listened on the port.
 * 2. If all of them accept it, Shoal's own input chain, which runs last, sends a marked copy to
 *    the loopback device and drops the original. Firewalls accept what a host sends to itself.
 * 3. A BPF program on that device returns the copy to the interface on which it first arrived, so
 *    that forward rules such as those in DOCKER-USER see the right one.
 * 4. The connection is now *admitted*, which another label records, and is translated. Its
 *    other packets take the usual path.
 *
 * No step needs the daemon. If a part is missing, no connection is admitted. A host without a
 * firewall has none of this (net_host.firewalled).
 */
#pragma once

#include "base/buf.h"
#include "net/kernel/host.h"

/* The nftables statement of step 1. It leaves the marks alone, which input rules may test. */
#define ADMISSION_REQUEST "ct label set " ADMISSION_LABEL_WAITING " accept"
#define ADMISSION_LABEL_WAITING "116"

/*
 * Appends the nftables match for a first packet that is not yet admitted. Shoal's own containers
 * need no admission. A copy would fail the kernel's check of an IPsec policy, so those peers do
 * not either.
 */
void admission_match(struct buf *ret);

/*
 * Returns whether the host has a firewall: an input chain of another program, a rule in
 * DOCKER-USER, or the filter table of iptables-legacy. It is also true while steps 2 and 4 are
 * installed, so that a restart of the daemon during a firewall's reload opens no port. It starts no
 * program and loads no kernel module.
 */
bool net_host_has_firewall(const struct net_host *h);
/* Returns whether the calling thread's namespace has the rules of steps 2 and 4. */
bool net_admission_exists(const struct net_host *h);
/*
 * Installs what is missing of steps 2 to 4, in the calling thread's namespace. With `renew`, it
 * also replaces the BPF program.
 */
int net_admission_ensure(const struct net_host *h, bool renew, struct err *e);
/* Returns 0 if the kernel supports admission, which it tries in a temporary namespace. */
int net_admission_probe(const struct net_host *h, struct err *e);
