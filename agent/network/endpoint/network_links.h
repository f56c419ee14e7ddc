/*
 * Links (--link): other names by which one container finds others. In the network "bridge" they
 * are lines of its hosts file and variables of its environment; elsewhere its DNS knows them.
 */
#pragma once

#include "agent/network/state/state.h"

/* The form of each: "NAME" or "NAME:ALIAS". -EINVAL. */
int links_check(const struct strs *links, struct err *e);
/* Judges HostConfig.Links of a new container whose mode is resolved, and puts them in place. */
int links_resolve(struct networks *nets, struct container *c, struct err *e);

/* Calls `fn` for each link in the network "bridge" whose container is there now, at `ep`. */
typedef void links_fn(void *arg, const char *alias, const struct container *to,
		      const struct net_ep *ep);
void links_each(struct networks *nets, const struct container *c, links_fn *fn, void *arg);

/* Fills box->links and box->linked. */
void sandbox_links_set(struct net_sandbox *sandbox, const struct container *c);
/* The container may have another address: hosts files that lead to it follow. */
void links_tell(struct networks *nets, const struct container *c);
