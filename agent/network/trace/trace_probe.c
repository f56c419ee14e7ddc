/*
 * Sends all probes of a path concurrently and interprets the replies. See trace.h.
 */
#include <string.h>

#include "agent/network/trace/trace.h"
#include "base/limits/balancer.h"
#include "net/overlay/transit.h"
#include "net/reach.h"

/* The probes for one end. All but the first are sent only once per remote node. */
enum { TO_PROGRAM, SMALL_PING, FULL_PING, HOST_PING, PROBES };

static struct net_reach probe_of(const struct path *p, const struct net_ip *to, uint16_t port)
{
	struct net_reach r = {.kind = NET_REACH_ECHO, .netns_fd = p->from, .to = *to, .port = port};

	if (port && p->port.protocol == NET_PORT_SCTP)
		r.kind = NET_REACH_NONE;
	else if (port)
		r.kind = p->port.protocol == NET_PORT_TCP ? NET_REACH_TCP : NET_REACH_UDP;
	return r;
}

static void probes_of(const struct path *p, const struct path_end *end, struct net_reach *ret)
{
	ret[TO_PROGRAM] = probe_of(p, &end->ip, end->port);
	if (!end->leads)
		return;
	ret[SMALL_PING] = ret[FULL_PING] = probe_of(p, &end->ip, 0);
	ret[FULL_PING].size = p->mtu;
	ret[HOST_PING] = probe_of(p, &end->tunnel, 0);
	ret[HOST_PING].netns_fd = p->host.netns_fd;
}

/* Whether any reply, even a refusal, came back through the tunnel to the end's node. */
static bool tunnel_carries(const struct path *p, const struct path_end *end,
			   const struct net_reach *all)
{
	for (size_t i = 0; i < p->ends.n; i++) {
		const struct net_reach *r = all + i * PROBES;

		if (net_ip_equal(&p->ends.v[i].tunnel, &end->tunnel) &&
		    (!r[SMALL_PING].result || !r[TO_PROGRAM].result ||
		     r[TO_PROGRAM].result == -ECONNREFUSED || r[TO_PROGRAM].result == -ECONNRESET))
			return true;
	}
	return false;
}

static void tunnel_blame(struct path *p, const struct path_end *end, const struct net_reach *r)
{
	unsigned vxlan = p->host.vxlan_port ? p->host.vxlan_port : NET_VXLAN_PORT;
	auto_free char *port =
		p->encrypted ? xasprintf("UDP port %u and ESP", net_transit_port(&p->host))
			     : xasprintf("UDP port %u", vxlan);
	char here[NET_IP_TEXT], there[NET_IP_TEXT];
	bool lives = r[HOST_PING].result == 0;

	trace_finding_add(&p->way, "tunnel", TRACE_FAILED,
			  "no reply from %s through the tunnel, %s", end->node,
			  lives ? "although its host answers a ping"
				: "and its host does not answer a ping");
	trace_advise(&p->way, "%sopen %s between %s and %s in both directions",
		     lives ? "" : "check that it is running, and ", port,
		     net_ip_format(&p->data_ip, here), net_ip_format(&end->tunnel, there));
}

/*
 * Reports the MTU check. Searching for the largest working size is slow, so it is done once per
 * path.
 */
static void mtu_say(struct path *p, const struct path_end *end, const struct net_reach *r,
		    bool *searched)
{
	unsigned fits;

	if (r[FULL_PING].result == 0) {
		trace_finding_add(&p->way, "mtu", TRACE_OK,
				  "packets of %u bytes reach %s and come back", p->mtu, end->node);
		return;
	}
	if (r[SMALL_PING].result < 0) {
		trace_finding_add(&p->way, "mtu", TRACE_NOTE,
				  "unknown for %s, which does not answer pings", end->node);
		return;
	}
	trace_finding_add(&p->way, "mtu", TRACE_FAILED,
			  "small packets reach %s, but those of %u bytes do not", end->node,
			  p->mtu);
	if (*searched)
		return;
	*searched = true;
	fits = net_reach_largest(&r[FULL_PING], LIMIT_TRACE_WAIT_MS);
	if (p->kind == PATH_MESH)
		trace_advise(&p->way,
			     "only %u bytes get through: raise the MTU between the hosts by %u, or "
			     "lower the MTU of their interfaces by that much and restart shoald",
			     fits, p->mtu - fits);
	else
		trace_advise(&p->way,
			     "raise the MTU between the hosts by %u, or recreate the network with "
			     "`--opt " OPTION_MTU "=%u`",
			     p->mtu - fits, fits);
}

static void frontend_say(struct path *p, const struct net_reach *r)
{
	const char *kind = p->kind == PATH_OVERLAY ? "vip" : "connection";
	char at[NET_IP_TEXT];
	auto_free char *what =
		r->port ? xasprintf("port %u of %s", r->port, net_ip_format(&r->to, at))
			: xstrdup(net_ip_format(&r->to, at));
	bool explained = false;

	LIST_EACH (hop, &p->way.hops)
		explained |= hop->state == TRACE_FAILED;
	if (r->result == 0) {
		trace_finding_add(&p->way, kind, TRACE_OK, "%s answers%s", what,
				  r->port ? "" : " a ping");
		return;
	}
	if (r->kind == NET_REACH_UDP && r->result == -ETIMEDOUT) {
		trace_finding_add(&p->way, kind, TRACE_NOTE,
				  "%s neither answers nor refuses an empty datagram", what);
		return;
	}
	trace_finding_add(&p->way, kind, TRACE_FAILED, "%s: %s", what, strerror(-r->result));
	if (p->kind == PATH_DIRECT)
		trace_advise(&p->way, "trace on that node; if it answers there, open the port in "
				      "the firewalls in between");
	else if (!explained)
		trace_advise(&p->way, "look for firewall rules that match this port, here and on "
				      "the tasks' nodes");
}

/*
 * Whether the target counts as reachable. The frontend picks one backend, so if some ends fail, a
 * failed frontend probe says nothing about the others. UDP need not reply, so it is enough that an
 * end is reachable and does not refuse.
 */
static bool is_answered(const struct path *p, const struct net_reach *frontend, size_t good)
{
	bool silent = frontend->kind == NET_REACH_UDP && frontend->result == -ETIMEDOUT;

	if (p->shut || (p->relayed && !good))
		return false;
	return frontend->result == 0 ||
	       (good && (good < p->ends.n || silent || !p->frontend.family));
}

void path_probe(struct path *p)
{
	size_t n = p->ends.n * PROBES, good = 0;
	auto_free struct net_reach *all = xcalloc(n + 1, sizeof *all);
	bool searched = false;

	for (size_t i = 0; i < p->ends.n; i++)
		probes_of(p, &p->ends.v[i], all + i * PROBES);
	if (p->frontend.family && !p->shut)
		all[n] = probe_of(p, &p->frontend, p->port.published);
	net_reach_all(all, n + 1, LIMIT_TRACE_WAIT_MS);
	for (size_t i = 0; i < p->ends.n; i++) {
		struct path_end *end = &p->ends.v[i];

		end->answered = all[i * PROBES + TO_PROGRAM].result == 0;
		if (end->leads && !tunnel_carries(p, end, all)) {
			tunnel_blame(p, end, all + i * PROBES);
		} else if (end->leads) {
			trace_finding_add(&p->way, "tunnel", TRACE_OK, "%s answers through it",
					  end->node);
			mtu_say(p, end, all + i * PROBES, &searched);
		}
	}
	for (size_t i = 0; i < p->ends.n; i++)
		if (!p->ends.v[i].node || tunnel_carries(p, &p->ends.v[i], all))
			good += path_program(p, &p->ends.v[i], all[i * PROBES + TO_PROGRAM].result);
	if (all[n].kind != NET_REACH_NONE)
		frontend_say(p, &all[n]);
	if (!p->port.published && p->ends.n) {
		trace_finding_add(&p->way, "program", TRACE_NOTE,
				  "no port is known, so only pings were sent");
		trace_advise(&p->way, "add :PORT to probe the application");
	}
	p->way.answered = is_answered(p, &all[n], good);
}
