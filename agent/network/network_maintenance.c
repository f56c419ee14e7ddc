/*
 * Maintains the host's settings that follow the operator's changes: the forward guard
 * (net/bridge/forwarding.h) and the limits of the neighbour tables (net/kernel/capacity.h). It also
 * polls iptables-legacy, whose changes the kernel does not report, and the uplink's addresses.
 */
#include <string.h>

#include "agent/network/networks.h"
#include "agent/network/overlay/mesh.h"
#include "agent/network/state/network_op.h"
#include "base/limits/network/exposure.h"
#include "base/log.h"
#include "net/firewall/bypassed.h"
#include "net/kernel/capacity.h"
#include "net/kernel/netns.h"

struct maintenance_op {
	struct net_op op;
	bool rules_changed, polls_legacy, reads_uplink;
	unsigned legacy;
	struct net_ips uplink;
	struct strs warnings;
};

static void on_sysctl_written(uv_poll_t *poll, int status, int events)
{
	(void)status;
	(void)events;
	(void)uv_poll_stop(poll); /* until the operation has read the events */
	network_maintain(poll->data, false);
}

/* Appends the addresses of the default route's interface. */
static void uplink_read(struct net_ips *ret)
{
	struct net_link_addresses all = {0};
	char name[NET_IFNAME_MAX];

	(void)net_external_addresses(&all, name, NULL);
	LIST_EACH (a, &all)
		if (strcmp(a->device, name) == 0)
			*LIST_ADD(ret) = a->ip;
	free(all.v);
}

static void maintenance_run(struct net_op *op)
{
	struct maintenance_op *u = container_of(op, struct maintenance_op, op);
	auto_visit visit = NETNS_VISIT_INIT;

	if (u->polls_legacy)
		u->legacy = net_bypassed_legacy(op->host.netns_fd);
	op->job.status = netns_enter(&visit, op->host.netns_fd, &op->job.err);
	if (op->job.status < 0)
		return;
	if (u->reads_uplink || net_bypassed_name(u->legacy))
		uplink_read(&u->uplink);
	op->job.status = net_guard_update(&op->host, u->rules_changed, &op->job.err);
	if (net_neighbour_limits_raise(NET_SYSCTL_DIR))
		log_info("networks: raised the limits of the kernel's neighbour tables");
	net_neighbour_warn(AF_INET, net_neighbour_usage(AF_INET), &u->warnings);
	net_neighbour_warn(AF_INET6, net_neighbour_usage(AF_INET6), &u->warnings);
}

static void maintenance_end(struct net_op *op)
{
	struct maintenance_op *u = container_of(op, struct maintenance_op, op);
	struct networks *nets = op->nets;
	struct maintenance *k = &nets->maintenance;

	if (op->job.status < 0 && !k->failing)
		log_warn("networks: %s", err_text(&op->job.err));
	k->failing = op->job.status < 0;
	STRS_EACH (text, &u->warnings)
		if (!strs_has(&k->warnings, text))
			log_warn("networks: %s", text + strlen("WARNING: "));
	strs_done(&k->warnings);
	k->warnings = u->warnings;
	free(k->uplink.v);
	k->uplink = u->uplink;
	if (u->polls_legacy)
		k->legacy = u->legacy;
	k->running = false;
	free(u);
	if (k->forward.fd >= 0 && !nets->closing)
		(void)uv_poll_start(&k->poll, UV_READABLE, on_sysctl_written);
	if (k->again)
		network_maintain(nets, false);
}

static bool publishes_ports(const struct networks *nets)
{
	for (const struct net_sandbox *s = nets->sandboxes; s; s = s->hh.next)
		if (s->ports.n)
			return true;
	return mesh_network(nets)->up;
}

/* A host that has not used iptables-legacy so far is polled rarely, and only if it matters. */
static bool legacy_poll_is_due(struct networks *nets)
{
	struct maintenance *k = &nets->maintenance;

	if (k->legacy & NET_LEGACY_IN_USE)
		return true;
	if (uv_now(nets->loop) - k->legacy_ms < LIMIT_LEGACY_POLL_MS)
		return false;
	k->legacy_ms = uv_now(nets->loop);
	return publishes_ports(nets);
}

void network_maintain(struct networks *nets, bool rules_changed)
{
	struct maintenance *k = &nets->maintenance;
	struct maintenance_op *u;

	k->rules_changed |= rules_changed;
	k->again = k->running;
	if (k->running || nets->closing)
		return;
	u = xcalloc(1, sizeof *u);
	u->op = (struct net_op){.run = maintenance_run, .end = maintenance_end};
	u->rules_changed = k->rules_changed;
	u->reads_uplink = k->rules_changed || nets->warnings.bypassed;
	u->polls_legacy = legacy_poll_is_due(nets);
	k->rules_changed = false;
	k->running = true;
	net_op_start(nets, NULL, &u->op);
}

void network_maintenance_open(struct networks *nets)
{
	struct maintenance *k = &nets->maintenance;
	struct err e = ERR_INIT;

	nets->host.forward_watch = &k->forward;
	if (net_forward_watch_open(&k->forward, &e) < 0) {
		log_info("networks: %s; to make this host a router, set ip-forward-no-drop",
			 err_text(&e));
		return;
	}
	networks_poll_open(nets, &k->poll, k->forward.fd, NULL);
}

void network_maintenance_close(struct networks *nets, uv_close_cb closed)
{
	struct maintenance *k = &nets->maintenance;

	if (k->forward.fd >= 0)
		uv_close((uv_handle_t *)&k->poll, closed);
	net_forward_watch_close(&k->forward);
	free(k->uplink.v);
	k->uplink = (struct net_ips){0};
	strs_done(&k->warnings);
}
