/*
 * Fuzzes the parser of net/overlay/tunnel_probe.h.
 *
 * The input is what a raw socket receives, for each address family.
 *
 * Input: The probes of tunnel tests
 * Runs in: `shoald`, as root
 * Covers: net/overlay/tunnel_probe.c:tunnel_probe_parse
 */
#include <assert.h>
#include <string.h>

#include "base/limits/network/tunnel.h"
#include "net/overlay/tunnel_probe.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	for (int v6 = 0; v6 < 2; v6++) {
		struct tunnel_probe probe;

		if (tunnel_probe_parse(p, n, v6 ? AF_INET6 : AF_INET, &probe) < 0)
			continue;
		assert(strlen(probe.from) <= ID_CLUSTER_LEN && strlen(probe.to) <= ID_CLUSTER_LEN);
		/* The response has this size, and must not amplify the request. */
		assert(probe.size <= LIMIT_TUNNEL_PROBE && probe.size <= n + 40);
	}
	return 0;
}
