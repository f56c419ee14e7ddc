/*
 * The nftables rules for clients inside a bridge's subnet. See detour.h.
 */
#include "net/bridge/detour.h"

#include "base/mem.h"
#include "net/kernel/link.h"

#define PLACEHOLDER4 "192.0.0.8" /* the dummy address (RFC 7600) */
#define PLACEHOLDER6 "100::2"    /* in the discard-only prefix (RFC 6666) */

/* A connection that is delivered locally would never get its address back. */
#define BEGIN                                                                         \
	"fib saddr . iif oif missing fib daddr type unicast ct mark set " DETOUR_MARK \
	" goto detour_hide"

void detour_rules(struct buf *s, const char *tag)
{
	static const char *const rules[] = {
		("prerouting ct mark " DETOUR_MARK " jump detour_hide"),
		("forward ct mark " DETOUR_MARK " jump detour_restore"),
		("detour_begin ip saddr @subnets4 " BEGIN),
		("detour_begin ip6 saddr @subnets6 " BEGIN),
		("detour_hide ct direction original ip saddr set " PLACEHOLDER4),
		("detour_hide ct direction original ip6 saddr set " PLACEHOLDER6),
		("detour_hide ct direction reply ip daddr set " PLACEHOLDER4),
		("detour_hide ct direction reply ip6 daddr set " PLACEHOLDER6),
		"detour_restore ct direction original ip saddr set ct original ip saddr",
		"detour_restore ct direction original ip6 saddr set ct original ip6 saddr",
		"detour_restore ct direction reply ip daddr set ct original ip saddr",
		"detour_restore ct direction reply ip6 daddr set ct original ip6 saddr",
	};

	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		buf_addf(s, "add rule inet shoal_%s %s\n", tag, rules[i]);
	buf_addf(s,
		 "add rule inet shoal_%s prerouting ct state new ct status dnat iifgroup != %u "
		 "ct mark 0 jump detour_begin\n",
		 tag, LINK_GROUP);
}
