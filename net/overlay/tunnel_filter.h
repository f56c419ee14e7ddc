/*
 * The firewall of the VXLAN port.
 *
 * The kernel binds a VXLAN socket to all addresses and accepts packets from anyone, so any host
 * that reaches the port could inject frames into an overlay. The table `inet shoal_TAG_tunnels`
 * drops a packet for one of our VNIs unless it comes from a node and is addressed to the tunnels'
 * local address. Packets for other VNIs belong to other programs and pass.
 *
 * The table also diverts IPv4 probes (tunnel_probe.h). It is the last one on the input hook, so
 * that the host's firewall sees them unchanged.
 */
#pragma once

#include "base/table/table.h"
#include "net/kernel/probe.h"

struct net_tunnel_filter {
	struct net_ip local;
	LIST_OF(uint32_t) vnis;
	LIST_OF(struct net_prefix) sources; /* those of another family are ignored */
	bool additive; /* keep the VNIs and addresses that the kernel's filter already has */
};
void net_tunnel_filter_done(struct net_tunnel_filter *f);

/* Writes the filter atomically. Without VNIs, removes it unless it is additive. */
int net_tunnel_filter_set(const struct net_host *h, const struct net_tunnel_filter *f,
			  struct err *e);

/* A single address that starts or stops being a source. */
struct net_tunnel_change {
	struct net_ip ip;
	bool allowed;
};
/*
 * Applies the changes atomically, in their order, to the filter that was written from `f`, whose
 * `sources` are not used. An additive filter loses no address.
 */
int net_tunnel_filter_change(const struct net_host *h, const struct net_tunnel_filter *f,
			     const struct net_tunnel_change *v, size_t n, struct err *e);
/* Returns whether the kernel has the filter's rules, and at least its VNIs and addresses. */
bool net_tunnel_filter_is_installed(const struct net_host *h, const struct net_tunnel_filter *f);
/*
 * Lists the senders whose packets were dropped in the last minute, at most LIMIT_TUNNEL_REFUSED per
 * family. The caller frees ret->v. Returns -ENOENT if there is no filter.
 */
int net_tunnel_filter_refused(const struct net_host *h, struct net_ips *ret, struct err *e);
