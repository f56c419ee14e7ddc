/*
 * Evaluates nftables rules in the format of libnftables-json(5), with three-valued logic.
 */
#include "net/firewall/verdict.h"

#include <stdio.h>
#include <string.h>

#include "base/limits/network.h"
#include "base/mem.h"

#define DEPTH_MAX 16 /* the kernel's limit for nested jumps */

enum truth { NO, YES, MAYBE };
enum outcome { GOES_ON, RETURNS, PASSES, DROPS };

struct judge {
	const json_t *rules;
	const struct verdict_packet *p;
	const char *family, *table;
	unsigned depth, steps;
};

static const char *text_at(const json_t *o, const char *key)
{
	const char *text = json_string_value(json_object_get(o, key));

	return str_or_empty(text);
}

/* ---- Matches ---- */

static enum truth text_is(const char *have, const json_t *want)
{
	const char *text = json_string_value(want);
	char number[24];
	size_t n;

	if (json_is_integer(want)) {
		(void)snprintf(number, sizeof number, "%lld", (long long)json_integer_value(want));
		text = number;
	}
	if (text && !*have) /* unknown interface, but external traffic never uses the loopback */
		return strcmp(text, "lo") == 0 ? NO : MAYBE;
	if (!text || *text == '@')
		return MAYBE;
	n = strlen(text);
	if (n && text[n - 1] == '*')
		return strncmp(have, text, n - 1) == 0 ? YES : NO;
	return strcmp(have, text) == 0 ? YES : NO;
}

static enum truth ip_is(const struct net_ip *have, const json_t *want)
{
	const json_t *part = json_object_get(want, "prefix");
	const char *text = part ? text_at(part, "addr") : json_string_value(want);
	uint8_t bits = (uint8_t)(net_ip_size(have->family) * 8);
	struct net_prefix p = {.len = bits};

	if (!have->family || !text || net_ip_parse(text, &p.ip) < 0 || p.ip.family != have->family)
		return MAYBE;
	if (part)
		p.len = (uint8_t)json_integer_value(json_object_get(part, "len"));
	return p.len <= bits && net_prefix_contains(&p, have) ? YES : NO;
}

/* Compares `text`, or `ip` if `text` is NULL. A set or list matches if any element does. */
static enum truth value_is(const char *text, const struct net_ip *ip, const json_t *want)
{
	const json_t *set = json_object_get(want, "set"), *elem = json_object_get(want, "elem");
	enum truth ret = NO;
	const json_t *one;
	size_t i;

	if (elem)
		return value_is(text, ip, json_object_get(elem, "val"));
	if (!set && !json_is_array(want))
		return text ? text_is(text, want) : ip_is(ip, want);
	json_array_foreach (set ? set : want, i, one) {
		enum truth t = json_is_array(one) ? MAYBE : value_is(text, ip, one);

		if (t == YES)
			return YES;
		ret = t == MAYBE ? MAYBE : ret;
	}
	return ret;
}

static enum truth meta_is(const struct verdict_packet *p, const char *key, const json_t *want)
{
	char group[16];

	if (strcmp(key, "iifname") == 0 || strcmp(key, "iif") == 0)
		return value_is(p->in, NULL, want);
	if (strcmp(key, "oifname") == 0 || strcmp(key, "oif") == 0)
		return p->out ? value_is(p->out, NULL, want) : NO;
	if (strcmp(key, "iifgroup") == 0 || strcmp(key, "oifgroup") == 0) {
		unsigned n = *key == 'i' ? p->in_group : p->out_group;

		(void)snprintf(group, sizeof group, "%u", n);
		return value_is(n ? group : "default", NULL, want);
	}
	if (strcmp(key, "l4proto") == 0)
		return value_is(p->protocol, NULL, want);
	if (strcmp(key, "nfproto") == 0)
		return value_is(p->ipv6 ? "ipv6" : "ipv4", NULL, want);
	return strcmp(key, "protocol") == 0 ? value_is(p->ipv6 ? "ip6" : "ip", NULL, want) : MAYBE;
}

static enum truth payload_is(const struct verdict_packet *p, const json_t *left, const json_t *want)
{
	const char *protocol = text_at(left, "protocol"), *field = text_at(left, "field");
	bool ip = strcmp(protocol, p->ipv6 ? "ip6" : "ip") == 0;
	char port[16] = "";

	if (strcmp(protocol, p->ipv6 ? "ip" : "ip6") == 0 ||
	    strcmp(protocol, p->ipv6 ? "icmp" : "icmpv6") == 0)
		return NO;
	if (ip && strcmp(field, "saddr") == 0)
		return value_is(NULL, &p->from, want);
	if (ip && strcmp(field, "daddr") == 0)
		return value_is(NULL, &p->to, want);
	if (ip && strcmp(field, p->ipv6 ? "nexthdr" : "protocol") == 0)
		return value_is(p->protocol, NULL, want);
	if (*p->protocol && strcmp(protocol, "th") != 0 && strcmp(protocol, p->protocol) != 0)
		return NO;
	if (strcmp(field, "dport") != 0 || !p->port)
		return MAYBE;
	(void)snprintf(port, sizeof port, "%u", p->port);
	return value_is(port, NULL, want);
}

static enum truth left_is(const struct verdict_packet *p, const json_t *left, const json_t *want)
{
	const json_t *meta = json_object_get(left, "meta"), *ct = json_object_get(left, "ct"),
		     *payload = json_object_get(left, "payload");
	const char *key = text_at(ct, "key");

	if (meta)
		return meta_is(p, text_at(meta, "key"), want);
	if (payload)
		return payload_is(p, payload, want);
	if (strcmp(key, "state") == 0)
		return value_is("new", NULL, want);
	return strcmp(key, "status") == 0 ? value_is(p->dnat ? "dnat" : "none", NULL, want) : MAYBE;
}

static enum truth match_is(const struct verdict_packet *p, const json_t *match)
{
	enum truth t = left_is(p, json_object_get(match, "left"), json_object_get(match, "right"));
	const char *op = text_at(match, "op");

	if (strcmp(op, "!=") == 0)
		return t == MAYBE ? MAYBE : t == YES ? NO : YES;
	return strcmp(op, "==") == 0 || strcmp(op, "in") == 0 ? t : MAYBE;
}

/* ---- Rules ---- */

static enum outcome chain_judge(struct judge *j, const char *chain);

/* Applies a verdict statement. If the match `t` is uncertain, assumes that the packet passes. */
static enum outcome verdict_take(struct judge *j, const json_t *statement, enum truth t)
{
	const json_t *jump = json_object_get(statement, "jump"),
		     *leave = json_object_get(statement, "goto");
	enum outcome o = GOES_ON;

	if (json_object_get(statement, "accept") || json_object_get(statement, "queue"))
		return PASSES;
	if (json_object_get(statement, "drop") || json_object_get(statement, "reject"))
		return t == YES ? DROPS : GOES_ON;
	if (json_object_get(statement, "return"))
		return t == YES ? RETURNS : GOES_ON;
	if (jump || leave)
		o = chain_judge(j, text_at(jump ? jump : leave, "target"));
	if (o == PASSES || (o == DROPS && t == YES))
		return o;
	return leave && t == YES ? RETURNS : GOES_ON;
}

static enum outcome map_take(struct judge *j, const json_t *map, enum truth t)
{
	const json_t *pairs = json_object_get(json_object_get(map, "data"), "set"), *pair;
	size_t i;

	if (!pairs)
		return PASSES; /* a named map, whose elements are not in the listing */
	json_array_foreach (pairs, i, pair) {
		enum truth hit =
			left_is(j->p, json_object_get(map, "key"), json_array_get(pair, 0));
		enum outcome o = GOES_ON;

		if (hit != NO)
			o = verdict_take(j, json_array_get(pair, 1), hit == YES ? t : MAYBE);
		if (o != GOES_ON || (hit == YES && t == YES))
			return o;
	}
	return GOES_ON;
}

static bool is_verdict(const json_t *statement)
{
	static const char *const all[] = {"accept", "drop", "reject", "return",
					  "jump",   "goto", "queue"};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (json_object_get(statement, all[i]))
			return true;
	return false;
}

/* Returns whether the statement has no effect on the match or the verdict. */
static bool is_harmless(const json_t *statement)
{
	return json_object_get(statement, "counter") || json_object_get(statement, "log") ||
	       json_object_get(statement, "mangle") || json_object_get(statement, "notrack");
}

static enum outcome rule_judge(struct judge *j, const json_t *rule)
{
	const json_t *statement;
	enum truth t = YES;
	size_t i;

	json_array_foreach (json_object_get(rule, "expr"), i, statement) {
		const json_t *match = json_object_get(statement, "match"),
			     *map = json_object_get(statement, "vmap");
		enum truth one = match ? match_is(j->p, match) : MAYBE;

		if (map)
			return map_take(j, map, t);
		if (is_verdict(statement))
			return verdict_take(j, statement, t);
		if (is_harmless(statement))
			continue;
		if (one == NO)
			return GOES_ON;
		t = one == MAYBE ? MAYBE : t;
	}
	return GOES_ON;
}

static enum outcome chain_judge(struct judge *j, const char *chain)
{
	enum outcome o = GOES_ON;
	const json_t *item;
	size_t i;

	if (j->depth == DEPTH_MAX)
		return PASSES;
	j->depth++;
	json_array_foreach (j->rules, i, item) {
		const json_t *rule = json_object_get(item, "rule");

		if (++j->steps > LIMIT_VERDICT_STEPS)
			o = PASSES;
		else if (rule && strcmp(text_at(rule, "chain"), chain) == 0 &&
			 strcmp(text_at(rule, "table"), j->table) == 0 &&
			 strcmp(text_at(rule, "family"), j->family) == 0)
			o = rule_judge(j, rule);
		if (o != GOES_ON)
			break;
	}
	j->depth--;
	return o;
}

bool verdict_drops(const json_t *rules, const json_t *chain, const struct verdict_packet *p)
{
	struct judge j = {.rules = rules,
			  .p = p,
			  .family = text_at(chain, "family"),
			  .table = text_at(chain, "table")};
	enum outcome o;

	if (strcmp(j.family, "inet") != 0 && strcmp(j.family, p->ipv6 ? "ip6" : "ip") != 0)
		return false;
	o = chain_judge(&j, text_at(chain, "name"));
	if (o == GOES_ON || o == RETURNS)
		return strcmp(text_at(chain, "policy"), "drop") == 0;
	return o == DROPS;
}
