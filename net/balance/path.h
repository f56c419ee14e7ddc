/*
 * Paths from the HTTP proxy to single tasks, through the routing mesh (mesh.h).
 *
 * A task's "path address" is an address in 0.0.0.0/8 with a port. The low bits of the address are
 * the number of the task's node, and the other 26 bits are a hash of the task's ID, followed for a
 * named route by ".NAME". No network uses that range, and every node derives the address without
 * allocation. Only the task's node has an element for it, which translates it to the task's gateway
 * endpoint and the route's port.
 */
#pragma once

#include "base/addr.h"
#include "base/buf.h"
#include "base/err.h"

#define NET_PATH_RANGE "0.0.0.0/8"
#define NET_PATH_PREFIX ((struct net_prefix){.ip.family = AF_INET, .len = 8})

struct net_path_end {
	struct net_ip ip;
	uint16_t port;
};

/* Returns the path address of a task on the node with this number. Never change the result. */
struct net_path_end net_path_address(const char *task, uint32_t node);

/* A change of one local path. A target without an address is closed, but may keep its port. */
struct net_path {
	struct net_path_end address, was, is;
};

struct net_paths {
	struct net_path *v;
	size_t n;
};

/* The functions below are internal to net. */

struct net_mesh;

/* Appends the commands for the host's IPv4 table. If `whole`, that has just been created. */
void path_script(const char *tag, const struct net_mesh *m, bool whole,
		 const struct net_paths *paths, struct buf *ret);
/* Appends the commands that extend the newly created table of the mesh's bridge. */
void path_bridge_script(const char *table, const struct net_mesh *m, struct buf *ret);
/* Deletes the connections that lead to a former port, which a proxy would keep using. */
int path_flows_forget(const struct net_paths *paths, bool whole, struct err *e);
