/*
 * Parses the output of `iptables -S`. See exemptions.h.
 */
#include "net/firewall/exemptions.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/addr.h"
#include "base/limits/network/drift.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "net/kernel/link.h"

#define JUMP_DEPTH_MAX 16 /* as in nftables */

struct rule {
	const char *chain, *target;
	char *condition;
	bool partial;    /* `condition` lacks something, so it matches more than the rule */
	bool leaves;     /* a packet that matches does not see the rest of the chain */
	bool irrelevant; /* it matches only packets that the guard accepts anyway */
};

struct ruleset {
	uint8_t family;
	LIST_OF(struct rule) rules;
	struct strs found;
	size_t steps;
	bool exceeded;
	bool drops; /* the policy of FORWARD is DROP */
};

/* Returns the next word and terminates it in place, or NULL. A word may be in double quotes. */
static char *word_next(char **rest)
{
	char *word = *rest + strspn(*rest, " "), *end = word;

	if (*end == '"')
		for (end++; *end && *end != '"'; end++)
			end += end[0] == '\\' && end[1];
	end += strcspn(end, " ");
	*rest = *end ? end + 1 : end;
	*end = '\0';
	return *word ? word : NULL;
}

/* These functions append one condition, and return false if they cannot translate it. */

static bool interface_add(struct buf *s, const char *key, const char *op, const char *name)
{
	const size_t n = strcspn(name, "+");
	auto_free char *stem = xstrndup(name, n);

	if (link_name_check(stem, NULL) < 0 || strlen(name) > MIN_OF(n + 1, IF_NAMESIZE - 1u))
		return false;
	buf_addf(s, " %s %s\"%s%s\"", key, op, stem, name[n] ? "*" : "");
	return true;
}

static bool address_add(struct buf *s, uint8_t family, const char *key, const char *op,
			const char *value)
{
	char text[NET_PREFIX_TEXT];
	struct net_prefix p;

	if (net_prefix_parse(value, &p) < 0 || p.ip.family != family)
		return false;
	p = net_prefix_subnet(&p);
	buf_addf(s, " %s %s %s%s", family == AF_INET ? "ip" : "ip6", key, op,
		 net_prefix_format(&p, text));
	return true;
}

/* The comparisons are raw, because nft refuses contradictory protocols, as a jump may produce. */
static bool protocol_add(struct buf *s, const char *op, const char *name)
{
	static const struct {
		const char *name;
		int number;
	} known[] = {{"icmp", 1}, {"tcp", 6}, {"udp", 17},       {"gre", 47},
		     {"esp", 50}, {"ah", 51}, {"ipv6-icmp", 58}, {"sctp", 132}};
	char *end;
	long number = strtol(name, &end, 10);

	if (*end)
		number = 0;
	for (size_t i = 0; i < ARRAY_LEN(known); i++)
		if (strcmp(name, known[i].name) == 0)
			number = known[i].number;
	if (number < 1 || number > 254)
		return false;
	buf_addf(s, " meta l4proto %s{ %ld, 255 }", op, number);
	return true;
}

/* `value` is a comma-separated list of ports and ranges, at bit `offset` of the header. */
static bool ports_add(struct buf *s, unsigned offset, const char *op, const char *value)
{
	auto_buf list = BUF_INIT(LIMIT_NFT_SCRIPT);
	char *end;

	for (const char *at = value;; at = end + 1) {
		unsigned long first = strtoul(at, &end, 10), last = first;

		if (*end == ':')
			last = strtoul(end + 1, &end, 10);
		if (end == at || (*end && *end != ',') || first > last || last > UINT16_MAX)
			return false;
		buf_addf(&list, "%s%lu", at == value ? "" : ", ", first);
		if (last > first)
			buf_addf(&list, "-%lu", last);
		if (!*end)
			break;
	}
	buf_addf(s, " @th,%u,16 %s{ %s }", offset, op, buf_text(&list));
	return true;
}

/* `words` begins and ends with a space. */
static bool is_one_of(const char *word, const char *words)
{
	auto_free char *padded = xasprintf(" %s ", word);

	return strstr(words, padded);
}

static bool is_irrelevant(const char *option, const char *value)
{
	if (is_one_of(option, " --ctstate --state "))
		return !strstr(value, "NEW");
	return is_one_of(option, " --src-group --dst-group ") &&
	       strtoul(value, NULL, 0) == LINK_GROUP;
}

/* Returns whether the option was understood. */
static bool option_take(struct rule *r, struct buf *s, uint8_t family, bool negated,
			const char *option, const char *value)
{
	const char *op = negated ? "!= " : "";

	if (strcmp(option, "-A") == 0) {
		r->chain = value;
		return true;
	}
	if (is_one_of(option, " -j -g ")) {
		r->target = value;
		r->leaves = option[1] == 'g' || strcmp(value, "RETURN") == 0;
		return true;
	}
	if (is_one_of(option, " -i -o "))
		return interface_add(s, option[1] == 'i' ? "iifname" : "oifname", op, value);
	if (is_one_of(option, " -s -d "))
		return address_add(s, family, option[1] == 's' ? "saddr" : "daddr", op, value);
	if (strcmp(option, "-p") == 0)
		return protocol_add(s, op, value);
	if (is_one_of(option, " --sport --sports --dport --dports "))
		return ports_add(s, option[2] == 's' ? 0 : 16, op, value);
	if (strcmp(option, "-m") == 0)
		return is_one_of(value, " comment conntrack state multiport tcp udp sctp ");
	r->irrelevant |= !negated && is_irrelevant(option, value);
	return !negated && is_one_of(option, " --comment --ctstate --state ");
}

/* The rule points into `line`. */
static void line_take(struct ruleset *set, char *line)
{
	auto_buf condition = BUF_INIT(LIMIT_NFT_SCRIPT);
	const char *option = NULL, *word;
	bool negated = false, negate_next = false;
	struct rule r = {0};

	set->drops |= strcmp(line, "-P FORWARD DROP") == 0;
	while ((word = word_next(&line))) {
		if (*word == '-') {
			r.partial |= option != NULL; /* the previous one had no value */
			option = word;
			negated = negate_next;
			r.irrelevant |= !negated && strcmp(word, "--physdev-is-bridged") == 0;
		} else if (option && strcmp(word, "!") != 0) {
			r.partial |= !option_take(&r, &condition, set->family, negated,
						  TAKE_PTR(option), word);
		}
		negate_next = strcmp(word, "!") == 0;
	}
	if (!r.chain || !r.target || r.irrelevant)
		return;
	r.partial |= option != NULL;
	r.condition = xstrdup(buf_text(&condition));
	*LIST_ADD(&set->rules) = r;
}

static void exemption_add(struct ruleset *set, const char *condition)
{
	if (strs_has(&set->found, condition))
		return;
	if (set->found.n < LIMIT_GUARD_EXEMPTIONS)
		strs_add(&set->found, condition);
	else
		set->exceeded = true;
}

/* `outer` is the condition under which a packet enters the chain. */
// NOLINTNEXTLINE(misc-no-recursion): limited by JUMP_DEPTH_MAX
static void chain_walk(struct ruleset *set, const char *chain, const char *outer, unsigned depth)
{
	set->steps += set->rules.n;
	set->exceeded |= depth > JUMP_DEPTH_MAX || set->steps > LIMIT_VERDICT_STEPS;
	for (size_t i = 0; i < set->rules.n && !set->exceeded; i++) {
		const struct rule *r = &set->rules.v[i];
		auto_free char *condition = NULL;

		if (strcmp(r->chain, chain) != 0 || strcmp(r->target, "DROP") == 0 ||
		    strcmp(r->target, "REJECT") == 0)
			continue;
		if (set->drops || !r->partial)
			condition = xasprintf("%s%s", outer, r->condition);
		if (condition && strcmp(r->target, "ACCEPT") == 0)
			exemption_add(set, condition);
		else if (condition)
			chain_walk(set, r->target, condition, depth + 1);
		/* The conditions of later rules would also match the packets that left here. */
		if (r->leaves && !set->drops)
			return;
	}
}

void net_exemptions_parse(const char *rules, uint8_t family, struct strs *ret)
{
	const char *all = family == AF_INET ? "meta nfproto ipv4" : "meta nfproto ipv6";
	auto_free char *copy = xstrdup(rules);
	struct ruleset set = {.family = family};

	for (char *rest = copy; rest;)
		line_take(&set, strsep(&rest, "\n"));
	chain_walk(&set, "FORWARD", all, 0);
	if (set.exceeded && set.drops) {
		strs_done(&set.found);
		strs_add(&set.found, all);
	}
	STRS_EACH (condition, &set.found)
		strs_add(ret, condition);
	LIST_EACH (r, &set.rules)
		free(r->condition);
	free(set.rules.v);
	strs_done(&set.found);
}
