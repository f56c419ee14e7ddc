/*
 * Maintains the host's settings that follow the operator's changes: the forward guard
 * (net/bridge/forwarding.h) and the limits of the neighbour tables (net/kernel/capacity.h). It also
 * looks for a firewall, and once there is one, keeps net/firewall/admission.h installed.
 */
#include "agent/network/networks.h"
#include "agent/network/state/network_op.h"
#include "base/limits/network/firewall.h"
#include "base/log.h"
#include "net/firewall/admission.h"
#include "net/kernel/capacity.h"
#include "net/kernel/netns.h"

struct maintenance_op {
	struct net_op op;
	bool rules_changed, seeks_firewall, firewall_found;
	struct strs warnings;
};

static void on_sysctl_written(uv_poll_t *poll, int status, int events)
{
	(void)status;
	(void)events;
	(void)uv_poll_stop(poll); /* until the operation has read the events */
	network_maintain(poll->data, false);
}

static void maintenance_run(struct net_op *op)
{
	struct maintenance_op *u = container_of(op, struct maintenance_op, op);
	auto_visit visit = NETNS_VISIT_INIT;
	struct err e = ERR_INIT;

	u->firewall_found = u->seeks_firewall && net_host_has_firewall(&op->host);
	op->job.status = netns_enter(&visit, op->host.netns_fd, &op->job.err);
	if (op->job.status < 0)
		return;
	if (op->host.firewalled && net_admission_ensure(&op->host, false, &e) < 0)
		*LIST_ADD(&u->warnings) = xasprintf("WARNING: %s", err_text(&e));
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
	if (u->firewall_found)
		network_rules_firewall_found(nets);
	k->running = false;
	free(u);
	if (k->forward.fd >= 0 && !nets->closing)
		(void)uv_poll_start(&k->poll, UV_READABLE, on_sysctl_written);
	if (k->again)
		network_maintain(nets, false);
}

/* The kernel reports no changes of iptables-legacy, so the search is repeated. */
static bool firewall_search_is_due(struct networks *nets)
{
	struct maintenance *k = &nets->maintenance;

	if (nets->rules.firewall_found)
		return false;
	if (!k->rules_changed && uv_now(nets->loop) - k->firewall_ms < LIMIT_LEGACY_POLL_MS)
		return false;
	k->firewall_ms = uv_now(nets->loop);
	return true;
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
	u->seeks_firewall = firewall_search_is_due(nets);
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
	strs_done(&k->warnings);
}
