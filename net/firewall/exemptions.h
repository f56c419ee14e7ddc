/*
 * Translates the operator's iptables accept rules into exemptions from the forward guard.
 *
 * Docker's guard is the policy of the FORWARD chain, so any accept rule overrides it. Ours is an
 * nftables chain, which leaves that policy and other programs' bridges alone but would drop what
 * iptables accepts. It therefore copies the interfaces, addresses, protocol and destination port of
 * each accept rule. Other conditions are left out, so an exemption is never narrower than its rule.
 */
#pragma once

#include <stdint.h>

#include "base/table/table.h"

/*
 * Parses the output of `iptables -S`, and appends one nftables condition for each accept rule that
 * FORWARD leads to and that can admit a new connection. A ruleset that is too large or too deeply
 * nested gives a condition that matches the whole family.
 */
void net_exemptions_parse(const char *rules, uint8_t family, struct strs *ret);
