/*
 * Translates the operator's iptables accept rules into exemptions from the forward guard.
 *
 * Docker's guard is the policy of the FORWARD chain, so any accept rule overrides it. Ours is an
 * nftables chain, which leaves that policy and other programs' bridges alone but would drop what
 * iptables accepts. It therefore copies the interfaces, addresses, protocol and ports of each
 * accept rule.
 *
 * A rule with other conditions would give an exemption that is wider than the rule. That is safe
 * only if the policy of FORWARD is DROP, because iptables then drops the excess. Otherwise such a
 * rule is skipped.
 */
#pragma once

#include <stdint.h>

#include "base/table/table.h"

/*
 * Parses the output of `iptables -S`, and appends one nftables condition for each accept rule that
 * FORWARD leads to and that can admit a new connection. A ruleset that is too large or too deeply
 * nested gives a condition for the whole family if the policy is DROP, and is cut short if not.
 */
void net_exemptions_parse(const char *rules, uint8_t family, struct strs *ret);
