/*
 * Rules that replace port isolation for containers with published ports. See hairpin.h.
 */
#include "net/firewall/hairpin.h"

#include "base/mem.h"
#include "net/firewall/nft.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"

/*
 * The bridge family cannot look up connections on every kernel, so the inet family marks the
 * packets. It uses their priority, which a veth resets, because other software uses the mark.
 */
#define DNAT_PRIORITY "7368:1"

bool hairpin_rules_ensure(const struct net_host *h)
{
	auto_free char *script = NULL;

	if (sysctl_read("bridge/bridge-nf-call-iptables") < 0)
		return false;
	if (nft_chain_has("bridge", h->tag, "hairpin", DNAT_PRIORITY) &&
	    nft_chain_has("inet", h->tag, "hairpin", DNAT_PRIORITY))
		return true;
	script = xasprintf(
		"add table bridge shoal_%s\nflush table bridge shoal_%s\n"
		"table bridge shoal_%s { chain hairpin { type filter hook forward priority "
		"filter;\n"
		"  meta priority " DNAT_PRIORITY
		" accept; iifgroup %u drop; oifgroup %u drop; }; }\n"
		"table inet shoal_%s { chain hairpin { type filter hook prerouting priority -95;\n"
		"  iifgroup %u ct status dnat meta priority set \"" DNAT_PRIORITY "\"; }; }\n",
		h->tag, h->tag, h->tag, HAIRPIN_GROUP, HAIRPIN_GROUP, h->tag, LINK_GROUP);
	return nft_run(script, NULL) == 0;
}

void hairpin_rules_remove(const struct net_host *h)
{
	auto_free char *script = xasprintf("delete table bridge shoal_%s\n", h->tag);

	if (nft_chain_has("bridge", h->tag, "hairpin", DNAT_PRIORITY))
		(void)nft_run(script, NULL);
}
