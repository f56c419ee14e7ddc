/*
 * The host's ports that the routing mesh has. Each is held by a socket, so that no other program
 * takes it in vain, and one that another program has is left to it. Used on the pool alone, by one
 * operation of the mesh at a time.
 */
#pragma once

#include "net/balance/balance.h"

struct mesh_port;

struct mesh_refusal {
	uint32_t service; /* its number */
	char *why;
	struct net_port port;
};

struct mesh_refusals {
	struct mesh_refusal *v;
	size_t n;
};
void mesh_refusals_done(struct mesh_refusals *r);
/* A refusal's `why`. */
char *mesh_refusal_text(const struct net_port *port, const char *reason);

/*
 * Takes the ports of c->is, sets `closed` in those that others have, and gives back the rest of
 * c->was. `ret` gets all that are closed, of whichever service.
 */
int mesh_ports_change(struct mesh_port **ports, const struct net_host *h,
		      const struct net_change *c, struct mesh_refusals *ret, struct err *e);
void mesh_ports_free(struct mesh_port **ports);
