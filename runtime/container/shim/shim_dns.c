/*
 * DNS while the daemon is down.
 *
 * The daemon normally answers a container's DNS queries. Without it, each query would block until
 * the resolver times out. So once the daemon has been away for longer than a restart takes, the
 * shim answers with SERVFAIL.
 */
#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/mem.h"
#include "runtime/container/shim/shim.h"

#define TAKEOVER_MS 3000 /* time without a daemon before the shim answers */
#define TURN_MAX 32      /* queries per loop iteration */
#define HEAD 12
#define SERVFAIL 2

static bool has_daemon(const struct shim *s)
{
	for (size_t i = 0; i < s->n_peers; i++)
		if (s->peers[i]->subscribed && !s->peers[i]->gone)
			return true;
	return false;
}

int dns_wanted(struct shim *s, int *timeout_ms)
{
	uint64_t now = clock_mono_ms(), elapsed;

	if (s->container.dns_udp < 0 || has_daemon(s)) {
		s->disconnected_ms = 0;
		return -1;
	}
	if (!s->disconnected_ms)
		s->disconnected_ms = now;
	elapsed = now - s->disconnected_ms;
	if (elapsed >= TAKEOVER_MS)
		return s->container.dns_udp;
	if (*timeout_ms < 0 || (int)(TAKEOVER_MS - elapsed) < *timeout_ms)
		*timeout_ms = (int)(TAKEOVER_MS - elapsed);
	return -1;
}

/*
 * Returns the offset just past the question section, or 0 unless this is a single-question query.
 */
static size_t question_end(const uint8_t *p, size_t n)
{
	size_t at = HEAD;

	if (n < HEAD || (p[2] & 0x80) || p[4] || p[5] != 1)
		return 0;
	while (at < n && p[at] && p[at] < 64)
		at += p[at] + 1u;
	return at + 5 <= n && p[at] == 0 ? at + 5 : 0;
}

void dns_refuse(struct shim *s)
{
	for (int i = 0; i < TURN_MAX; i++) {
		struct sockaddr_storage from;
		socklen_t from_len = sizeof from;
		uint8_t p[512];
		ssize_t n = recvfrom(s->container.dns_udp, p, sizeof p, MSG_DONTWAIT,
				     (struct sockaddr *)&from, &from_len);
		size_t end = n > 0 ? question_end(p, (size_t)n) : 0;

		if (n < 0 && errno != EINTR)
			return;
		if (!end)
			continue;
		p[2] = (uint8_t)((p[2] | 0x80) & ~0x06); /* set QR; clear AA and TC */
		p[3] = 0x80 | SERVFAIL;
		memset(p + 6, 0, 6); /* no records besides the question */
		(void)!sendto(s->container.dns_udp, p, end, MSG_DONTWAIT | MSG_NOSIGNAL,
			      (struct sockaddr *)&from, from_len);
	}
}
