/*
 * Finds the WireGuard peers whose sessions have expired. See wireguard_expiry.h.
 */
#include "net/overlay/wireguard_expiry.h"

#include <stdlib.h>
#include <string.h>

static int session_order(const void *a, const void *b)
{
	return memcmp(a, b, NET_KEY_LEN);
}

void wireguard_sessions_update(struct net_transit_sessions *known,
			       struct net_transit_sessions *current, uint64_t now_ms)
{
	for (size_t i = 0; i < current->n; i++) {
		struct wireguard_session *s = &current->v[i];
		const struct wireguard_session *old =
			known->n ? bsearch(s, known->v, known->n, sizeof *s, session_order) : NULL;
		bool same = old && memcmp(old->handshake, s->handshake, sizeof s->handshake) == 0;

		s->seen_ms = same ? old->seen_ms : now_ms;
	}
	free(known->v);
	*known = *current;
	*current = (struct net_transit_sessions){0};
}

size_t wireguard_sessions_expired(const struct net_transit_sessions *known, uint64_t now_ms,
				  const struct wireguard_session *ret[LIMIT_WIREGUARD_RESETS])
{
	size_t n = 0;

	for (size_t i = 0; i < known->n && n < LIMIT_WIREGUARD_RESETS; i++)
		if (now_ms - known->v[i].seen_ms >= WIREGUARD_SESSION_MS)
			ret[n++] = &known->v[i];
	return n;
}
