/*
 * Checks the last hop of a path, the application in a task.
 *
 * If the task is on this node, its sockets show why it does not answer. See trace.h.
 */
#include <string.h>

#include "agent/network/trace/trace.h"
#include "base/limits/network.h"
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
static bool listener_is_told(const struct listeners *l, const struct net_socket *s, bool in_reach)
{
	if (net_ip_is_loopback(&s->ip) || (l->tcp && s->port == PROXY_RELAY_PORT))
		return false;
	return !l->path->discreet || (in_reach && l->path->kind == PATH_OVERLAY);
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
	else if (listener_is_told(l, s, in_reach))
		(void)buf_addf(&l->others, "%s%u", l->others.len ? ", " : "", s->port);
	return true;
}

/*
 * Returns 1 if the sockets explain the failure, which is then reported; 0 if the end is listening;
 * and -EIO if they cannot be read.
 */
static int sockets_blame(struct path *p, const struct path_end *end)
{
	struct listeners l = {.path = p,
			      .end = end,
			      .tcp = p->port.protocol == NET_PORT_TCP,
			      .others = BUF_INIT(LISTED_MAX)};
	auto_free char *others = NULL;
	char text[NET_IP_TEXT];

	if (net_sockets_each(end->netns, p->port.protocol, AF_INET, listener_note, &l) < 0)
		return -EIO;
	(void)net_sockets_each(end->netns, p->port.protocol, AF_INET6, listener_note, &l);
	others = buf_take(&l.others);
	if (l.serves)
		return 0;
	if (l.only.family) {
		bool told = !p->discreet || net_ip_is_loopback(&l.only) ||
			    net_socket_is_everywhere(&(struct net_socket){.ip = l.only});

		trace_finding_add(&p->way, "program", TRACE_FAILED,
				  "%s listens on port %u of %s only", end->name, end->port,
				  told ? net_ip_format(&l.only, text) : "another address");
		trace_advise(&p->way, "make it listen on %s",
			     p->family == AF_INET ? "0.0.0.0" : "[::]");
	} else if (*others) {
		trace_finding_add(&p->way, "program", TRACE_FAILED,
				  "%s does not listen on port %u, but on %s", end->name, end->port,
				  others);
		trace_advise(&p->way, "use or publish the port that it listens on");
	} else {
		trace_finding_add(&p->way, "program", TRACE_FAILED,
				  "nothing listens on port %u in %s", end->port, end->name);
		trace_advise(&p->way,
			     "check its logs; a health check keeps traffic away until it is ready");
	}
	return 1;
}

void path_listener(struct path *p, const struct path_end *end)
{
	int rc;

	if (!end->port || p->port.protocol == NET_PORT_SCTP)
		return;
	rc = end->netns < 0 ? -EIO : sockets_blame(p, end);
	if (rc == 0)
		trace_finding_add(&p->way, "program", TRACE_OK, "%s listens on port %u", end->name,
				  end->port);
	else if (rc < 0)
		trace_finding_add(&p->way, "program", TRACE_NOTE, "cannot read the sockets of %s",
				  end->name);
}

bool path_program(struct path *p, const struct path_end *end, int result)
{
	auto_free char *what =
		end->port ? xasprintf("on port %u", end->node ? p->port.target : end->port)
			  : xstrdup("a ping");

	if (result == 0) {
		trace_finding_add(&p->way, "program", TRACE_OK, "%s answers %s", end->name, what);
		return true;
	}
	if (result == -ENOSYS) {
		trace_finding_add(&p->way, "program", TRACE_NOTE, "%s is not probed over SCTP",
				  end->name);
		return false;
	}
	if (end->port && end->netns >= 0 && sockets_blame(p, end) > 0)
		return false;
	if (p->port.protocol == NET_PORT_UDP && result == -ETIMEDOUT) {
		trace_finding_add(&p->way, "program", end->node ? TRACE_NOTE : TRACE_OK, "%s %s %s",
				  end->name, end->node ? "does not refuse datagrams" : "listens",
				  what);
		return true;
	}
	trace_finding_add(&p->way, "program", TRACE_FAILED, "%s does not answer %s: %s", end->name,
			  what, strerror(-result));
	if (!end->node)
		trace_advise(&p->way,
			     "check whether it is overloaded or has its own firewall rules");
	else if (result == -ECONNREFUSED || result == -ECONNRESET)
		trace_advise(&p->way,
			     "it listens on another port, on 127.0.0.1 only, or not at all: see "
			     "the findings of %s below",
			     end->node);
	else
		trace_advise(&p->way, "the tunnel works, so see the findings of %s below",
			     end->node);
	return false;
}
