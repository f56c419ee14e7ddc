/*
 * Container links (--link).
 *
 * A link is an alias by which one container finds another. In the network "bridge", links become
 * lines in the hosts file and environment variables. In other networks the embedded DNS server
 * resolves them.
 *
 * A link in "bridge" is stored as "ID:alias", so it follows a rename and ends with its target. One
 * that an older release stored, "/db:/web/alias", refers to whichever container has that name.
 */
#pragma once

#include "agent/network/state/state.h"

/* Checks that each link has the form "NAME" or "NAME:ALIAS". Returns 0 or -EINVAL. */
int links_check(const struct strs *links, struct err *e);
/*
 * Validates HostConfig.Links of a new container whose network mode is resolved. Normalizes the
 * links for the network "bridge", and otherwise moves them to the endpoint's settings.
 */
int links_resolve(struct networks *nets, struct container *c, struct err *e);

/*
 * links_each() calls `fn` for each link whose target has an endpoint, `ep`, in the network
 * "bridge".
 */
typedef void links_fn(void *arg, const char *alias, const struct container *to,
		      const struct net_ep *ep);
void links_each(struct networks *nets, const struct container *c, links_fn *fn, void *arg);

/* Fills in sandbox->links. */
void sandbox_links_set(struct net_sandbox *sandbox, const struct container *c);
/* Updates the hosts files of the containers that link to `c`, whose address may have changed. */
void links_refresh(struct networks *nets, const struct container *c);
