/*
 * Sends all probes of a path concurrently and interprets the replies. See trace.h.
 */
#include <string.h>

#include "agent/network/trace/trace.h"
#include "base/limits/network/balancer.h"
#include "net/overlay/transit.h"
#include "net/reach.h"

/* Overlay MTUs in bytes that are tried besides the network's own, so that advice is a tested value.
 */
static const unsigned smaller_mtus[] = {1450, 1400, 1350, 1280};

/* The probes for one end. All but the first are sent only once per remote node. */
enum {
	TO_PROGRAM,
	HOST_PING,
	SMALL_PING,
	FULL_PING,
	PROBES = FULL_PING + 1 + ARRAY_LEN(smaller_mtus)
};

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
	for (size_t i = SMALL_PING; i < PROBES; i++) {
		ret[i] = probe_of(p, &end->ip, 0);
		ret[i].size = i > FULL_PING    ? MIN_OF(smaller_mtus[i - FULL_PING - 1], p->mtu)
			      : i == FULL_PING ? p->mtu
					       : 0;
	}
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

/* Silence does not show where the probes were lost, so this names no cause. */
static void silence_report(struct path *p, const struct path_end *end, const struct net_reach *r)
{
	unsigned vxlan = p->host.vxlan_port ? p->host.vxlan_port : NET_VXLAN_PORT;
	char there[NET_IP_TEXT];

	trace_finding_add(
		&p->findings, "tunnel", TRACE_FAILED,
		"no probe through the tunnel to %s was answered (%s); its host %s a ping at %s",
		end->node, strerror(-r[SMALL_PING].result),
		r[HOST_PING].result == 0 ? "answers" : "does not answer",
		net_ip_format(&end->tunnel, there));
	trace_finding_add(
		&p->findings, "tunnel", TRACE_UNCHECKED,
		"whether the network between the hosts carries UDP port %u%s in both directions",
		p->encrypted ? net_transit_port(&p->host) : vxlan, p->encrypted ? " or ESP" : "");
}

static void mtu_report(struct path *p, const struct path_end *end, const struct net_reach *r)
{
	size_t fits = FULL_PING;

	while (fits < PROBES && r[fits].result < 0)
		fits++;
	if (!p->mtu || r[SMALL_PING].result < 0) {
		trace_finding_add(&p->findings, "mtu", TRACE_UNCHECKED,
				  "whether large packets reach %s", end->node);
	} else if (fits < PROBES && r[fits].size == p->mtu) {
		trace_finding_add(&p->findings, "mtu", TRACE_OK,
				  "packets of %u bytes reach %s and come back", p->mtu, end->node);
	} else {
		trace_finding_add(&p->findings, "mtu", TRACE_FAILED,
				  "%s answers small pings, but not those of %u bytes", end->node,
				  p->mtu);
		if (fits < PROBES)
			trace_advise(
				&p->findings,
				"%u bytes get through: allow larger packets between the hosts, or "
				"recreate the %snetwork with `--opt " OPTION_MTU "=%u`",
				r[fits].size, p->kind == PATH_MESH ? "ingress " : "", r[fits].size);
	}
}

static void frontend_report(struct path *p, const struct net_reach *r)
{
	const char *kind = p->kind == PATH_OVERLAY ? "vip" : "connection";
	char at[NET_IP_TEXT];
	auto_free char *what =
		r->port ? xasprintf("port %u of %s", r->port, net_ip_format(&r->to, at))
			: xstrdup(net_ip_format(&r->to, at));

	if (r->result == 0)
		trace_finding_add(&p->findings, kind, TRACE_OK, "%s answers %s", what,
				  !r->port                  ? "a ping"
				  : p->kind == PATH_OVERLAY ? "this container"
							    : "this host");
	else if (r->kind == NET_REACH_UDP && r->result == -ETIMEDOUT)
		trace_finding_add(&p->findings, kind, TRACE_UNCHECKED,
				  "%s, which neither answers nor refuses an empty datagram", what);
	else
		trace_finding_add(&p->findings, kind, TRACE_FAILED, "%s: %s", what,
				  strerror(-r->result));
}

/*
 * Whether the target counts as reachable. The frontend picks one backend, so if some ends fail, a
 * failed frontend probe says nothing about the others. UDP need not reply, so it is enough that an
 * end is reachable and does not refuse.
 */
static bool is_reachable(const struct path *p, const struct net_reach *frontend, size_t good)
{
	bool silent = frontend->kind == NET_REACH_UDP && frontend->result == -ETIMEDOUT;

	if (p->closed || (p->relayed && !good))
		return false;
	return frontend->result == 0 ||
	       (good && (good < p->ends.n || silent || !p->frontend.family));
}

void path_probe(struct path *p)
{
	size_t n = p->ends.n * PROBES, good = 0;
	auto_free struct net_reach *all = xcalloc(n + 1, sizeof *all);

	for (size_t i = 0; i < p->ends.n; i++)
		probes_of(p, &p->ends.v[i], all + i * PROBES);
	if (p->frontend.family && !p->closed)
		all[n] = probe_of(p, &p->frontend, p->port.published);
	net_reach_all(all, n + 1, LIMIT_TRACE_WAIT_MS);
	for (size_t i = 0; i < p->ends.n; i++) {
		struct path_end *end = &p->ends.v[i];

		end->answered = all[i * PROBES + TO_PROGRAM].result == 0;
		if (end->leads && !tunnel_carries(p, end, all)) {
			silence_report(p, end, all + i * PROBES);
		} else if (end->leads) {
			trace_finding_add(&p->findings, "tunnel", TRACE_OK, "%s answers through it",
					  end->node);
			mtu_report(p, end, all + i * PROBES);
		}
	}
	for (size_t i = 0; i < p->ends.n; i++)
		if (!p->ends.v[i].node || tunnel_carries(p, &p->ends.v[i], all))
			good += path_program(p, &p->ends.v[i], all[i * PROBES + TO_PROGRAM].result);
	if (all[n].kind != NET_REACH_NONE)
		frontend_report(p, &all[n]);
	if (!p->port.published && p->ends.n) {
		trace_finding_add(&p->findings, "program", TRACE_UNCHECKED,
				  "the application; no port is known, so only pings were sent");
		trace_advise(&p->findings, "add :PORT to probe the application");
	}
	trace_finding_add(
		&p->findings, "probe", TRACE_UNCHECKED, "%s",
		p->kind == PATH_OVERLAY
			? "other containers as clients, DNS queries, and filters inside containers"
			: "the path of clients on other hosts, which no probe from this host "
			  "takes");
	p->findings.answered = is_reachable(p, &all[n], good);
}
