/*
 * Raw UDP sockets, which send and receive on a port that another socket may have bound.
 */
#pragma once

#include "base/addr.h"

/*
 * Returns a non-blocking socket at the local address `ip`, or -errno. It gets copies of the packets
 * for `port` that have the 8 bytes of `match` at `offset` from their UDP header. Packets begin with
 * that header, except that received IPv4 packets begin with the IP header.
 */
int raw_udp_open(const struct net_ip *ip, uint16_t port, uint32_t offset, const void *match);
/*
 * Stops the copies of other hosts' packets, and with them their cost. The socket can still send.
 * `ip` is its local address. Returns 0 or -errno.
 */
int raw_udp_mute(int fd, const struct net_ip *ip);
