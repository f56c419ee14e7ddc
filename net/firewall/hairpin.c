/*
 * Rules that replace port isolation for containers with published ports. See hairpin.h.
 */
#include "net/firewall/hairpin.h"

#include <string.h>

#include "base/limits/network/network.h"
#include "base/mem.h"
#include "net/firewall/nft.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"

/*
 * The bridge family cannot look up connections on every kernel, so the inet family marks the
 * packets. It uses their priority, which a veth resets, because other software uses the mark.
 */
#define DNAT_PRIORITY "7368:1"

static bool has_rule(const struct net_host *h, const char *family)
{
	auto_free char *request = xasprintf("list chain %s shoal_%s hairpin\n", family, h->tag);
	auto_buf output = BUF_INIT(LIMIT_NFT_SCRIPT);

	return nft_request(request, 0, &output, NULL) == 0 &&
	       strstr(buf_text(&output), DNAT_PRIORITY);
}

bool hairpin_rules_ensure(const struct net_host *h)
{
	auto_free char *script = NULL;

	if (sysctl_read("bridge/bridge-nf-call-iptables") < 0)
		return false;
	if (has_rule(h, "bridge") && has_rule(h, "inet"))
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

	if (has_rule(h, "bridge"))
		(void)nft_run(script, NULL);
}
