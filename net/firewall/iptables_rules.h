/*
 * Translates the output of `iptables -S` for the evaluator in verdict.h.
 *
 * nft lists most matches of iptables, such as the connection states in ufw's rules, only by name,
 * and it does not see iptables-legacy at all. Internal to net.
 */
#pragma once

#include <jansson.h>

/*
 * Returns the chains INPUT and OUTPUT, in this order, and all rules as objects of the table
 * "filter" in `family`, "ip" or "ip6". Unknown options become statements that may or may not match.
 * The caller owns the array.
 */
json_t *iptables_rules_parse(const char *family, const char *text);
