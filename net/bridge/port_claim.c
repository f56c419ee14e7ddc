/*
 * Host ports that are reserved without a socket. See port_claim.h.
 */
#include "net/bridge/port_claim.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <utlist.h>

#include "base/mem.h"

struct port_claim {
	char tag[NET_TAG_MAX + 1];
	struct net_port port;
	struct port_claim *next;
};

static pthread_mutex_t claims_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct port_claim *claims[UINT16_MAX + 1]; /* by host port */

bool ports_collide(const struct net_port *a, const struct net_port *b)
{
	return a->protocol == b->protocol && a->host_port == b->host_port &&
	       (a->host_ip.family == AF_INET6) == (b->host_ip.family == AF_INET6) &&
	       (net_port_is_everywhere(a) || net_port_is_everywhere(b) ||
		net_ip_equal(&a->host_ip, &b->host_ip));
}

struct port_claim *port_claim_new(const struct net_host *h, const struct net_port *p)
{
	struct port_claim *claim = xcalloc(1, sizeof *claim);

	(void)snprintf(claim->tag, sizeof claim->tag, "%s", h->tag);
	claim->port = *p;
	pthread_mutex_lock(&claims_mutex);
	LL_PREPEND(claims[p->host_port], claim);
	pthread_mutex_unlock(&claims_mutex);
	return claim;
}

void port_claim_free(struct port_claim *claim)
{
	if (!claim)
		return;
	pthread_mutex_lock(&claims_mutex);
	LL_DELETE(claims[claim->port.host_port], claim);
	pthread_mutex_unlock(&claims_mutex);
	free(claim);
}

bool port_is_claimed(const struct net_host *h, const struct net_port *p)
{
	bool found = false;

	pthread_mutex_lock(&claims_mutex);
	for (const struct port_claim *c = claims[p->host_port]; c && !found; c = c->next)
		found = ports_collide(&c->port, p) && strcmp(c->tag, h->tag) == 0;
	pthread_mutex_unlock(&claims_mutex);
	return found;
}
