/*
 * The token bucket for replacements; see replacement_rate.h.
 */
#include "manager/liveness/replacement_rate.h"

#include "base/limits/swarm/liveness.h"
#include "base/mem.h"

bool replacement_rate_take(struct replacement_rate *r, uint64_t now_ms, uint64_t beat_ms,
			   size_t nodes)
{
	uint64_t share = MAX_OF(nodes / LIMIT_REPLACE_SHARE, (size_t)1);
	uint64_t token_us = LIMIT_REPLACE_BEATS * beat_ms * 1000 / share;
	uint64_t now_us = now_ms * 1000, full_us = MAX_OF(r->full_us, now_us) + token_us;

	if (full_us - now_us > MAX_OF(share, (uint64_t)LIMIT_LOST_AT_ONCE) * token_us)
		return false;
	r->full_us = full_us;
	return true;
}
