/*
 * Finds the WireGuard peers whose sessions have expired.
 *
 * WireGuard refuses a handshake that is dated before the peer's previous one (its paper, section
 * 5.1), so a node whose clock is set back cannot begin another. Only the receiver can repair that,
 * by removing the peer and adding it again, but the kernel does not count what it refuses. Every
 * peer is therefore reset once after its session has expired, when it has no keys to lose.
 *
 * The kernel dates handshakes by the same unreliable clock, so their age is measured here.
 */
#pragma once

#include "net/overlay/transit.h"

#define WIREGUARD_SESSION_MS 180000u /* Reject-After-Time, in section 6.1 of the paper */

struct wireguard_session {
	uint8_t public_key[NET_KEY_LEN]; /* the peer's */
	int64_t handshake[2];            /* the time of the last completed one, or zeros */
	uint64_t seen_ms;                /* when it was first seen, by the monotonic clock */
};

/*
 * Replaces `known` with `current`, and takes ownership of it. `current` is sorted by public key,
 * and has the peers from which the kernel has accepted a message.
 */
void wireguard_sessions_update(struct net_transit_sessions *known,
			       struct net_transit_sessions *current, uint64_t now_ms);
/* Points `ret` to as many expired sessions as fit, and returns their number. */
size_t wireguard_sessions_expired(const struct net_transit_sessions *known, uint64_t now_ms,
				  const struct wireguard_session *ret[LIMIT_WIREGUARD_RESETS]);
