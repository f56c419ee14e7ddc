/*
 * Checks the last hop of a path, the application in a task.
 *
 * If the task is on this node, its sockets show why it does not answer. See trace.h.
 */
#include <string.h>

#include "agent/network/trace/trace.h"
#include "base/limits/network/network.h"
#include "model/host/proxy.h"
#include "net/bridge/sockets.h"

#define LISTED_MAX 200 /* maximum length of the list of ports, in bytes */

struct listeners {
	const struct path *path;
	const struct path_end *end;
	bool tcp;
	unsigned steps;
	bool serves;        /* a socket listens on the end's port and address */
	struct net_ip only; /* the address of a socket that has the port on another address */
	struct buf others;  /* other listening ports */
};

/*
 * Whether to list another listening port. A worker is told only about ports that it could connect
 * to.
 */
static bool listener_is_listed(const struct listeners *l, const struct net_socket *s, bool in_reach)
{
	if (net_ip_is_loopback(&s->ip) || (l->tcp && s->port == PROXY_RELAY_PORT))
		return false;
	return !l->path->restricted || (in_reach && l->path->kind == PATH_OVERLAY);
}

static bool listener_note(void *arg, const struct net_socket *s)
{
	struct listeners *l = arg;
	bool everywhere = net_socket_is_everywhere(s) &&
			  (s->ip.family == AF_INET6 || l->end->ip.family == AF_INET);
	bool in_reach = everywhere || net_ip_equal(&s->ip, &l->end->ip);

	if (l->steps++ >= LIMIT_PORT_USER_STEPS)
		return false;
	if (!s->listens)
		return !l->tcp;
	if (s->port == l->end->port && in_reach)
		l->serves = true;
	else if (s->port == l->end->port)
		l->only = s->ip;
	else if (listener_is_listed(l, s, in_reach))
		(void)buf_addf(&l->others, "%s%u", l->others.len ? ", " : "", s->port);
	return true;
}

enum trace_state path_listener(struct path *p, const struct path_end *end)
{
	struct listeners l = {.path = p,
			      .end = end,
			      .tcp = p->port.protocol == NET_PORT_TCP,
			      .others = BUF_INIT(LISTED_MAX)};
	int rc = end->netns < 0 ? -EBADF
				: net_sockets_each(end->netns, p->port.protocol, AF_INET,
						   listener_note, &l);
	auto_free char *others = NULL;
	char text[NET_IP_TEXT];

	if (rc >= 0)
		(void)net_sockets_each(end->netns, p->port.protocol, AF_INET6, listener_note, &l);
	others = buf_take(&l.others);
	if (l.serves) {
		trace_finding_add(&p->findings, "program", TRACE_OK, "%s listens on port %u",
				  end->name, end->port);
	} else if (rc < 0 || l.steps > LIMIT_PORT_USER_STEPS) {
		trace_finding_add(&p->findings, "program", TRACE_UNCHECKED, "the sockets of %s",
				  end->name);
	} else if (l.only.family) {
		bool shown = !p->restricted || net_ip_is_loopback(&l.only) ||
			     net_socket_is_everywhere(&(struct net_socket){.ip = l.only});

		trace_finding_add(&p->findings, "program", TRACE_FAILED,
				  "%s listens on port %u of %s only", end->name, end->port,
				  shown ? net_ip_format(&l.only, text) : "another address");
		trace_advise(&p->findings, "make it listen on %s",
			     p->family == AF_INET ? "0.0.0.0" : "[::]");
	} else if (*others) {
		trace_finding_add(&p->findings, "program", TRACE_FAILED,
				  "%s does not listen on port %u, but on %s", end->name, end->port,
				  others);
	} else {
		trace_finding_add(&p->findings, "program", TRACE_FAILED,
				  "nothing listens on port %u in %s", end->port, end->name);
	}
	return p->findings.hops.v[p->findings.hops.n - 1].state;
}

bool path_program(struct path *p, const struct path_end *end, int result)
{
	auto_free char *what =
		end->port ? xasprintf("on port %u", end->node ? p->port.target : end->port)
			  : xstrdup("a ping");

	if (result == 0) {
		trace_finding_add(&p->findings, "program", TRACE_OK, "%s answers %s", end->name,
				  what);
		return true;
	}
	if (result == -ENOSYS) {
		trace_finding_add(&p->findings, "program", TRACE_UNCHECKED,
				  "%s, because SCTP is not probed", end->name);
		return false;
	}
	if (end->port && !end->node && path_listener(p, end) == TRACE_FAILED)
		return false;
	if (p->port.protocol == NET_PORT_UDP && end->port && result == -ETIMEDOUT) {
		trace_finding_add(
			&p->findings, "program", TRACE_UNCHECKED,
			"whether datagrams reach %s, which neither answers nor refuses them %s",
			end->name, what);
		return true;
	}
	trace_finding_add(&p->findings, "program", TRACE_FAILED, "%s does not answer %s: %s",
			  end->name, what, strerror(-result));
	return false;
}
