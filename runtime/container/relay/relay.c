/*
 * The event loop of the PROXY protocol relay.
 *
 * The header format is defined in HAProxy's "The PROXY protocol". See relay.h.
 */
#include "runtime/container/relay/relay.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <string.h>

#include "base/addr.h"
#include "base/mem.h"
#include "base/pump.h"

#define RELAY_ORIGINAL_DST 80 /* SO_ORIGINAL_DST, the same for IPv4 and IPv6 */
#define RELAY_PIECES 8

struct relay_header {
	uint8_t signature[12];
	uint8_t command, transport;
	uint16_t length;       /* bytes used in `addresses`, in network byte order */
	uint8_t addresses[36]; /* source, destination, and their ports */
};

struct relay_address {
	struct net_ip ip;
	uint16_t port;
};

static void relay_header_make(const struct relay_address *from, const struct relay_address *to,
			      struct pump_greeting *ret)
{
	const uint16_t ports[] = {htons(from->port), htons(to->port)};
	size_t n = net_ip_size(from->ip.family);
	struct relay_header h = {
		.signature = {'\r', '\n', '\r', '\n', 0, '\r', '\n', 'Q', 'U', 'I', 'T', '\n'},
		.command = 0x21,                                       /* version 2, PROXY */
		.transport = from->ip.family == AF_INET ? 0x11 : 0x21, /* TCP */
		.length = htons((uint16_t)(2 * n + sizeof ports)),
	};

	static_assert(sizeof h <= sizeof ret->bytes, "the header must fit in a pump_greeting");
	memcpy(h.addresses, from->ip.b, n);
	memcpy(h.addresses + n, to->ip.b, n);
	memcpy(h.addresses + 2 * n, ports, sizeof ports);
	memcpy(ret->bytes, &h, sizeof h);
	ret->n = (uint8_t)(offsetof(struct relay_header, addresses) + ntohs(h.length));
}

/* Converts a socket address, unmapping the ::ffff:A.B.C.D that a dual-stack listener reports. */
static struct relay_address relay_address_of(const struct sockaddr_storage *sa)
{
	static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
	struct relay_address a = {0};
	const uint8_t *b = a.ip.b;

	(void)net_ip_from_sockaddr((const struct sockaddr *)sa, &a.ip, &a.port);
	if (memcmp(b, mapped, sizeof mapped) == 0)
		return (struct relay_address){{AF_INET, {b[12], b[13], b[14], b[15]}}, a.port};
	return a;
}

/* Connects to the client's original destination. `arg` points to the relay's own port. */
static int relay_dial(void *arg, int client, const struct sockaddr_storage *source,
		      struct pump_greeting *ret)
{
	struct relay_address from = relay_address_of(source), to;
	struct sockaddr_storage original = {0};
	socklen_t n = sizeof original;
	auto_close int fd = -1;

	if (getsockopt(client, from.ip.family == AF_INET ? SOL_IP : SOL_IPV6, RELAY_ORIGINAL_DST,
		       &original, &n) < 0)
		return -1;
	to = relay_address_of(&original);
	if (to.port == *(const uint16_t *)arg) /* it would connect to itself forever */
		return -1;
	relay_header_make(&from, &to, ret);
	fd = socket(to.ip.family, SOCK_STREAM | SOCK_NONBLOCK, 0);
	if (fd < 0 || (connect(fd, (struct sockaddr *)&original, n) < 0 && errno != EINPROGRESS))
		return -1;
	return TAKE_FD(fd);
}

void relay_serve(int listener, uint16_t port, int pidfd, size_t max_connections)
{
	const struct pump_config config = {.listener = listener,
					   .end = pidfd,
					   .max_connections = max_connections,
					   .pieces = RELAY_PIECES,
					   .dial = relay_dial,
					   .arg = &port};
	struct pump *p;

	if (pump_new(&config, &p) < 0)
		return;
	while (!pump_is_ending(p) && pump_turn(p, -1))
		continue;
	while (pump_connections(p) && pump_turn(p, PUMP_LINGER_MS))
		continue;
	pump_free(p);
}
