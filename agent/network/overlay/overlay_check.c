/*
 * Checks an overlay's devices and peers for drift. See overlay.h.
 *
 * The repair is to raise the overlay again, which sets up everything that depends on its devices.
 */
#include <stdio.h>

#include "agent/network/overlay/overlay.h"
#include "agent/network/overlay/policy.h"
#include "agent/network/overlay/tunnel_filter.h"
#include "agent/network/state/hostnet.h"
#include "net/policy/table.h"

struct overlay_check {
	struct net_check check;
	char id[ID_HOST_LEN + 1];
	char *object;
	struct net_overlay overlay;
	struct net_peers peers;
	struct tunnel_filter_work filter;
	bool guarded, raise;
};

static int source_guard_check(const struct net_host *h, const char *id, struct err *e)
{
	auto_close int netns = net_overlay_open(h, id, e);
	int rc = netns < 0 ? netns : net_policy_table_exists(netns, e);

	return rc == 0 ? err_set(e, -ESTALE, "its source guard is missing") : MIN_OF(rc, 0);
}

static int overlay_check_run(struct net_check *check, const struct net_host *h, struct net_drift *d,
			     struct err *e)
{
	struct overlay_check *c = container_of(check, struct overlay_check, check);
	struct err why = ERR_INIT;
	int rc = net_overlay_check(h, &c->overlay, &why);

	if (rc == 0 && d->thorough && c->peers.n)
		rc = net_overlay_peers_check(h, c->id, c->peers.v, c->peers.n, &why);
	if (rc == 0 && c->guarded)
		rc = source_guard_check(h, c->id, &why);
	tunnel_filter_check(&c->filter, h, d);
	if (rc == -ESTALE)
		c->raise = drift_found(d, c->object, "has changed: %s", err_text(&why));
	/* The node layer follows or reports a missing address. */
	else if (rc < 0 && rc != -EADDRNOTAVAIL)
		return err_set(e, rc, "%s", err_text(&why));
	return 0;
}

static void overlay_check_end(struct net_check *check, struct engine_network_live *net)
{
	struct overlay_check *c = container_of(check, struct overlay_check, check);

	tunnel_filter_end(&c->filter);
	if (c->raise && net->up && net->state == NETWORK_READY && !net->nets->closing) {
		net->up = false;
		hostnet_raise(net);
	}
	free(c->peers.v);
	free(c->object);
	free(c);
}

struct net_check *overlay_check_new(struct engine_network_live *net)
{
	struct overlay_check *c = xcalloc(1, sizeof *c);
	uint64_t version = overlay_table_version(net->table);

	c->check = (struct net_check){.run = overlay_check_run, .end = overlay_check_end};
	(void)snprintf(c->id, sizeof c->id, "%s", net->pub.id);
	c->object = xasprintf("the tunnel of network %s", net->pub.name);
	c->overlay = overlay_settings(net, c->id);
	c->guarded = policy_guard_is_written(net);
	/* Peers that are still on their way to the kernel are no drift. */
	if (version && version == overlay_table_applied_version(net->table))
		(void)overlay_table_peers(net->table, &c->peers);
	tunnel_filter_check_begin(net, &c->filter);
	return &c->check;
}
