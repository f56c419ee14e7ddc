/*
 * Parses the output of `iptables -S`. See exemptions.h.
 */
#include "net/firewall/exemptions.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/addr.h"
#include "base/limits/drift.h"
#include "base/limits/network.h"
#include "base/mem.h"
#include "net/kernel/link.h"

#define JUMP_DEPTH_MAX 16 /* as in nftables */

struct rule {
	const char *chain, *target;
	char *condition;
	bool irrelevant; /* it matches only packets that the guard accepts anyway */
};

struct ruleset {
	uint8_t family;
	LIST_OF(struct rule) rules;
	struct strs found;
	size_t steps;
	bool exceeded;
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

static void interface_add(struct buf *s, const char *key, const char *op, const char *name)
{
	const size_t n = strcspn(name, "+");
	auto_free char *stem = xstrndup(name, n);

	if (link_name_check(stem, NULL) == 0 && strlen(name) <= MIN_OF(n + 1, IF_NAMESIZE - 1u))
		buf_addf(s, " %s %s\"%s%s\"", key, op, stem, name[n] ? "*" : "");
}

static void address_add(struct buf *s, uint8_t family, const char *key, const char *op,
			const char *value)
{
	char text[NET_PREFIX_TEXT];
	struct net_prefix p;

	if (net_prefix_parse(value, &p) < 0 || p.ip.family != family)
		return;
	p = net_prefix_subnet(&p);
	buf_addf(s, " %s %s %s%s", family == AF_INET ? "ip" : "ip6", key, op,
		 net_prefix_format(&p, text));
}

/* The comparisons are raw, because nft refuses contradictory protocols, as a jump may produce. */
static void protocol_add(struct buf *s, const char *op, const char *name)
{
	static const struct {
		const char *name;
		int number;
	} known[] = {{"icmp", 1}, {"tcp", 6}, {"udp", 17}, {"ipv6-icmp", 58}, {"sctp", 132}};

	for (size_t i = 0; i < ARRAY_LEN(known); i++)
		if (strcmp(name, known[i].name) == 0)
			buf_addf(s, " meta l4proto %s{ %d, 255 }", op, known[i].number);
}

static void port_add(struct buf *s, const char *op, const char *value)
{
	char *end;
	unsigned long first = strtoul(value, &end, 10), last = first;

	if (*end == ':')
		last = strtoul(end + 1, &end, 10);
	if (*end || first > last || last > UINT16_MAX)
		return;
	buf_addf(s, " @th,16,16 %s%lu", op, first);
	if (last > first)
		buf_addf(s, "-%lu", last);
}

static bool is_irrelevant(const char *option, const char *value)
{
	if (strcmp(option, "--ctstate") == 0 || strcmp(option, "--state") == 0)
		return !strstr(value, "NEW");
	if (strcmp(option, "--src-group") == 0 || strcmp(option, "--dst-group") == 0)
		return strtoul(value, NULL, 0) == LINK_GROUP;
	return false;
}

static void option_take(struct rule *r, struct buf *s, uint8_t family, bool negated,
			const char *option, const char *value)
{
	const char *op = negated ? "!= " : "";

	if (strcmp(option, "-A") == 0)
		r->chain = value;
	else if (strcmp(option, "-j") == 0 || strcmp(option, "-g") == 0)
		r->target = value;
	else if (strcmp(option, "-i") == 0 || strcmp(option, "-o") == 0)
		interface_add(s, option[1] == 'i' ? "iifname" : "oifname", op, value);
	else if (strcmp(option, "-s") == 0 || strcmp(option, "-d") == 0)
		address_add(s, family, option[1] == 's' ? "saddr" : "daddr", op, value);
	else if (strcmp(option, "-p") == 0)
		protocol_add(s, op, value);
	else if (strcmp(option, "--dport") == 0)
		port_add(s, op, value);
	else
		r->irrelevant |= !negated && is_irrelevant(option, value);
}

/* The rule points into `line`. */
static void line_take(struct ruleset *set, char *line)
{
	auto_buf condition = BUF_INIT(LIMIT_NFT_SCRIPT);
	const char *option = NULL, *word;
	bool negated = false, negate_next = false;
	struct rule r = {0};

	while ((word = word_next(&line))) {
		if (*word == '-') {
			option = word;
			negated = negate_next;
			r.irrelevant |= !negated && strcmp(word, "--physdev-is-bridged") == 0;
		} else if (option && strcmp(word, "!") != 0) {
			option_take(&r, &condition, set->family, negated, TAKE_PTR(option), word);
		}
		negate_next = strcmp(word, "!") == 0;
	}
	if (!r.chain || !r.target || r.irrelevant)
		return;
	r.condition = xstrdup(buf_text(&condition));
	*LIST_ADD(&set->rules) = r;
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
		condition = xasprintf("%s%s", outer, r->condition);
		if (strcmp(r->target, "ACCEPT") != 0)
			chain_walk(set, r->target, condition, depth + 1);
		else if (!strs_has(&set->found, condition))
			strs_add(&set->found, condition);
		set->exceeded |= set->found.n > LIMIT_GUARD_EXEMPTIONS;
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
	if (set.exceeded)
		strs_add(ret, all);
	for (size_t i = 0; !set.exceeded && i < set.found.n; i++)
		strs_add(ret, set.found.v[i]);
	LIST_EACH (r, &set.rules)
		free(r->condition);
	free(set.rules.v);
	strs_done(&set.found);
}
