/*
 * Opens the namespace of a segment, which is the bridge that an endpoint is attached to.
 *
 * That is the host's namespace for a bridge network, and the overlay's own otherwise. Internal to
 * net.
 */
#pragma once

#include "net/overlay/endpoint.h"
#include "net/kernel/link.h"

#define OVERLAY_BRIDGE "br0"
#define OVERLAY_TUNNEL "vxlan0"
#define OVERLAY_PATH_MAX 512 /* bytes */

struct segment {
	int netns; /* the overlay's namespace; -1 for the host's */
	int nl;    /* a netlink socket in that namespace */
};

#define auto_segment CLEANUP(segment_close) struct segment
#define SEGMENT_INIT ((struct segment){-1, -1})

/*
 * Returns -ENOENT if the overlay does not exist, and -EINVAL unless exactly one of `s->bridge` and
 * `s->overlay` is set.
 */
int segment_open(const struct net_host *h, const struct net_segment *s, struct segment *ret,
		 struct err *e);
void segment_close(struct segment *s);

/*
 * Formats the path at which an overlay's namespace is mounted. Returns -EINVAL for an invalid ID.
 */
int overlay_path(const struct net_host *h, const char *id, char ret[OVERLAY_PATH_MAX],
		 struct err *e);
