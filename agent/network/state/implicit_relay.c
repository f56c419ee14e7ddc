/*
 * The implicit IPv6 relays of published ports. See implicit_relay.h.
 */
#include "agent/network/state/implicit_relay.h"

#include <sys/socket.h>
#include <unistd.h>

#include "base/limits/network/ports.h"

struct implicit_relay {
	uint32_t key; /* from implicit_relay_key() */
	struct net_port port;
	int fd;
	struct net_relay6to4 *relay;
	const struct implicit_relay_class *class;
	void *owner;
	UT_hash_handle hh;
};

static uint32_t implicit_relay_key(const struct net_port *p)
{
	return (uint32_t)p->protocol << 16 | p->host_port;
}

static struct implicit_relay *implicit_relay_find(const struct networks *nets,
						  const struct net_port *like)
{
	const uint32_t key = implicit_relay_key(like);
	struct implicit_relay *r;

	HASH_FIND(hh, nets->implicit_relays, &key, sizeof key, r);
	return r;
}

static void implicit_relay_free(struct networks *nets, struct implicit_relay *r)
{
	HASH_DEL(nets->implicit_relays, r);
	net_relay6to4_end(r->relay);
	(void)shutdown(r->fd, SHUT_RDWR); /* a child before its execve() may have a copy */
	close(r->fd);
	free(r);
}

static bool implicit_relay_target(void *arg, const char *arrival, struct net_relay6to4_target *ret)
{
	const struct implicit_relay *r = arg;

	return r->class->find(r->owner, arrival, ret);
}

/* Where IPv6 is disabled with a sysctl, a socket can still be bound to "::", but not to ::1. */
static bool host_has_ipv6(const struct net_host *host)
{
	struct net_port any = {.protocol = NET_PORT_UDP, .host_ip = NET_PORT_LOOPBACK6};
	auto_close int fd = -1;

	return net_port_hold(host, &any, &fd, NULL) == 0;
}

int implicit_relay_open(struct networks *nets, const struct net_port *port,
			const struct implicit_relay_class *class, void *owner, struct err *e)
{
	const struct net_host host = {.netns_fd = -1, .tag = nets->tag};
	struct implicit_relay *had = implicit_relay_find(nets, port);
	auto_free struct implicit_relay *r = NULL;
	auto_close int fd = -1;
	int rc;

	if (had && had->class == class && net_ip_equal(&had->port.host_ip, &port->host_ip)) {
		had->owner = owner;
		return 0;
	}
	if (nets->no_implicit_relays || port->protocol == NET_PORT_SCTP || !host_has_ipv6(&host))
		return -EOPNOTSUPP;
	implicit_relay_yield(nets, port); /* it moves, or its owner has released the IPv4 port */
	r = xcalloc(1, sizeof *r);
	*r = (struct implicit_relay){
		.key = implicit_relay_key(port), .port = *port, .class = class, .owner = owner};
	rc = net_port_hold(&host, &r->port, &fd, e);
	if (rc == 0 && fd > sysconf(_SC_OPEN_MAX) * LIMIT_PORT_FILES_PERCENT / 100)
		rc = err_set(e, -EMFILE, "the daemon has too many open files; raise its limit");
	if (rc == 0)
		rc = net_relay6to4_begin(nets->relay6to4_set, fd, port, implicit_relay_target, r,
					 &r->relay, e);
	if (rc < 0)
		return rc;
	r->fd = TAKE_FD(fd);
	HASH_ADD(hh, nets->implicit_relays, key, sizeof r->key, r);
	r = NULL;
	return 0;
}

const struct net_port *implicit_relay_port(const struct networks *nets, const struct net_port *like,
					   const void *owner)
{
	const struct implicit_relay *r = implicit_relay_find(nets, like);

	return r && r->owner == owner ? &r->port : NULL;
}

void implicit_relay_close(struct networks *nets, const struct net_port *like, const void *owner)
{
	if (implicit_relay_port(nets, like, owner))
		implicit_relay_free(nets, implicit_relay_find(nets, like));
}

void implicit_relays_close(struct networks *nets, const struct implicit_relay_class *class)
{
	struct implicit_relay *r, *next;

	HASH_ITER (hh, nets->implicit_relays, r, next)
		if (r->class == class)
			implicit_relay_free(nets, r);
}

void implicit_relay_yield(struct networks *nets, const struct net_port *wanted)
{
	struct implicit_relay *r = implicit_relay_find(nets, wanted);
	struct implicit_relay was;

	if (!r || !ports_collide(&r->port, wanted))
		return;
	was = *r;
	implicit_relay_free(nets, r);
	was.class->yielded(nets, was.owner);
}
