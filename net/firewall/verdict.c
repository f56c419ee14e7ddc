/*
 * Evaluates nftables rules in the format of libnftables-json(5), with three-valued logic.
 */
#include "net/firewall/verdict.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/network/network.h"
#include "base/mem.h"
#include "base/str.h"

#define DEPTH_MAX 16 /* the kernel's limit for nested jumps */

enum truth { NO, YES, MAYBE };
/* What can become of the packet. Rules and chains yield the set of all possible outcomes. */
enum { CONTINUES = 1, RETURNS = 2, PASSES = 4, DROPS = 8, UNDECIDED = PASSES | DROPS };

struct evaluation {
	const json_t *rules;
	const struct verdict_packet *p;
	const char *family, *table;
	unsigned depth, steps;
	unsigned port_matches; /* the matches so far that have named the packet's port */
	bool for_port;         /* a rule with such a match has led to the current chain */
};

const char *verdict_text(const json_t *o, const char *key)
{
	const char *text = json_string_value(json_object_get(o, key));

	return str_or_empty(text);
}

/* ---- Matches ---- */

/* nft prints a protocol or group as a name if the host has one for it, and else as a number. */
static enum truth number_is(const char *have, const json_t *want)
{
	const json_t *range = json_object_get(want, "range");
	const json_t *low = range ? json_array_get(range, 0) : want;
	json_int_t n = strtol(have, NULL, 10);

	if (!isdigit((unsigned char)*have) || !json_is_integer(low))
		return MAYBE;
	return n >= json_integer_value(low) &&
			       n <= json_integer_value(range ? json_array_get(range, 1) : want)
		       ? YES
		       : NO;
}

static enum truth text_is(const char *have, const json_t *want)
{
	const char *text = json_string_value(want);
	size_t n = text ? strlen(text) : 0;

	if (!text)
		return number_is(have, want);
	if (!*have) /* unknown interface, but external traffic never uses the loopback */
		return strcmp(text, "lo") == 0 ? NO : MAYBE;
	if (*text == '@')
		return MAYBE;
	if (n && text[n - 1] == '*')
		return strncmp(have, text, n - 1) == 0 ? YES : NO;
	return strcmp(have, strcmp(text, "default") == 0 ? "0" : text) == 0 ? YES : NO;
}

static enum truth ip_is(const struct net_ip *have, const json_t *want)
{
	const json_t *part = json_object_get(want, "prefix");
	const char *text = part ? verdict_text(part, "addr") : json_string_value(want);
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
		return p->in ? value_is(p->in, NULL, want) : NO;
	if (strcmp(key, "oifname") == 0 || strcmp(key, "oif") == 0)
		return p->out ? value_is(p->out, NULL, want) : NO;
	if (strcmp(key, "iifgroup") == 0 || strcmp(key, "oifgroup") == 0) {
		(void)snprintf(group, sizeof group, "%u", *key == 'i' ? p->in_group : p->out_group);
		return value_is(group, NULL, want);
	}
	if (strcmp(key, "l4proto") == 0)
		return value_is(p->protocol, NULL, want);
	if (strcmp(key, "nfproto") == 0)
		return value_is(p->ipv6 ? "ipv6" : "ipv4", NULL, want);
	return strcmp(key, "protocol") == 0 ? value_is(p->ipv6 ? "ip6" : "ip", NULL, want) : MAYBE;
}

/* Evaluates `fib daddr type`. With other flags, the result also depends on routes. */
static enum truth fib_is(const struct verdict_packet *p, const json_t *fib, const json_t *want)
{
	const json_t *flags = json_object_get(fib, "flags");
	const char *flag =
		json_string_value(json_array_size(flags) == 1 ? json_array_get(flags, 0) : flags);

	if (!p->to_local || !str_same(flag, "daddr") ||
	    strcmp(verdict_text(fib, "result"), "type") != 0)
		return MAYBE;
	return value_is("local", NULL, want);
}

/* Returns whether the packet lacks the header. Even a negated match then fails. */
static bool payload_is_absent(const struct verdict_packet *p, const json_t *left)
{
	const char *protocol = verdict_text(left, "protocol");

	return strcmp(protocol, p->ipv6 ? "ip" : "ip6") == 0 ||
	       strcmp(protocol, p->ipv6 ? "icmp" : "icmpv6") == 0;
}

/* Ends the ports that are like the packet's before any number that a match compares them with. */
static void last_alike_lower(const struct verdict_packet *p, const json_t *want)
{
	const json_int_t n = json_integer_value(want);
	const char *key;
	json_t *one;
	size_t i;

	if (n >= p->port && n <= *p->last_alike)
		*p->last_alike = (unsigned)(n == p->port ? n : n - 1);
	json_array_foreach (want, i, one)
		last_alike_lower(p, one);
	json_object_foreach ((json_t *)(uintptr_t)want, key, one)
		last_alike_lower(p, one);
}

static enum truth payload_is(const struct verdict_packet *p, const json_t *left, const json_t *want)
{
	const char *protocol = verdict_text(left, "protocol"), *field = verdict_text(left, "field");
	bool ip = strcmp(protocol, p->ipv6 ? "ip6" : "ip") == 0;
	char port[16] = "";

	if (payload_is_absent(p, left))
		return NO;
	if (ip && strcmp(field, "saddr") == 0)
		return value_is(NULL, &p->from, want);
	if (ip && strcmp(field, "daddr") == 0)
		return value_is(NULL, &p->to, want);
	if (ip && strcmp(field, p->ipv6 ? "nexthdr" : "protocol") == 0)
		return value_is(p->protocol, NULL, want);
	if (ip || !*protocol || strcmp(protocol, "ether") == 0)
		return MAYBE;
	if (*p->protocol && strcmp(protocol, "th") != 0 && strcmp(protocol, p->protocol) != 0)
		return NO;
	if (strcmp(field, "dport") != 0 || !p->port)
		return MAYBE;
	if (p->last_alike)
		last_alike_lower(p, want);
	(void)snprintf(port, sizeof port, "%u", p->port);
	return value_is(port, NULL, want);
}

static enum truth left_is(const struct verdict_packet *p, const json_t *left, const json_t *want)
{
	const json_t *meta = json_object_get(left, "meta"), *ct = json_object_get(left, "ct"),
		     *payload = json_object_get(left, "payload"),
		     *fib = json_object_get(left, "fib");
	const char *key = verdict_text(ct, "key");

	if (meta)
		return meta_is(p, verdict_text(meta, "key"), want);
	if (payload)
		return payload_is(p, payload, want);
	if (fib)
		return fib_is(p, fib, want);
	if (strcmp(key, "state") == 0 &&
	    value_is(p->reply ? "established" : "new", NULL, want) == YES)
		return YES;
	if (strcmp(key, "state") == 0) /* another chain may exempt the packet from tracking */
		return value_is("untracked", NULL, want) == NO ? NO : MAYBE;
	return strcmp(key, "status") == 0 ? value_is(p->dnat ? "dnat" : "none", NULL, want) : MAYBE;
}

static enum truth match_is(const struct verdict_packet *p, const json_t *match)
{
	const json_t *left = json_object_get(match, "left");
	enum truth t = left_is(p, left, json_object_get(match, "right"));
	const char *op = verdict_text(match, "op");

	/* An ordinary packet has no IPv6 extension header, so no match on a field of one holds. */
	if (payload_is_absent(p, json_object_get(left, "payload")) ||
	    json_object_get(json_object_get(left, "exthdr"), "field"))
		return NO;
	if (strcmp(op, "!=") == 0)
		return t == MAYBE ? MAYBE : t == YES ? NO : YES;
	return strcmp(op, "==") == 0 || strcmp(op, "in") == 0 ? t : MAYBE;
}

/* Returns whether the statement is a match or a verdict map on this field of a header. */
static bool statement_reads(const json_t *statement, const char *field)
{
	const json_t *match = json_object_get(statement, "match");
	const json_t *left = match ? json_object_get(match, "left")
				   : json_object_get(json_object_get(statement, "vmap"), "key");

	return strcmp(verdict_text(json_object_get(left, "payload"), "field"), field) == 0;
}

/* Returns whether the statement may select the packet's port, but does not select all ports. */
static bool statement_names_port(const struct verdict_packet *p, const json_t *statement)
{
	const json_t *match = json_object_get(statement, "match");
	struct verdict_packet other = *p;

	other.port = VERDICT_UNUSED_PORT;
	other.last_alike = NULL;
	return statement_reads(statement, "dport") &&
	       (!match || (match_is(p, match) != NO && match_is(&other, match) != YES));
}

/* ---- Rules ---- */

static unsigned chain_evaluate(struct evaluation *j, const char *chain);

/* Returns the outcomes of a statement, or 0 if it is not a verdict. */
static unsigned verdict_take(struct evaluation *j, const json_t *statement)
{
	const json_t *jump = json_object_get(statement, "jump"),
		     *leave = json_object_get(statement, "goto");
	const char *target = verdict_text(json_object_get(statement, "xt"), "name");
	unsigned o;

	if (json_object_get(statement, "accept"))
		return PASSES;
	if (json_object_get(statement, "drop") || json_object_get(statement, "reject") ||
	    strcmp(target, "REJECT") == 0)
		return DROPS;
	if (json_object_get(statement, "queue") || strcmp(target, "NFQUEUE") == 0)
		return UNDECIDED;
	if (!jump && !leave)
		return json_object_get(statement, "return") ? RETURNS : 0;
	o = chain_evaluate(j, verdict_text(jump ? jump : leave, "target"));
	return jump && (o & RETURNS) ? (o & UNDECIDED) | CONTINUES : o;
}

static unsigned map_take(struct evaluation *j, const json_t *map)
{
	const json_t *pairs = json_object_get(json_object_get(map, "data"), "set"), *pair;
	unsigned o = pairs ? 0 : UNDECIDED; /* the elements of a named map are not listed */
	size_t i;

	json_array_foreach (pairs, i, pair) {
		enum truth hit =
			left_is(j->p, json_object_get(map, "key"), json_array_get(pair, 0));

		if (hit != NO)
			o |= verdict_take(j, json_array_get(pair, 1));
		if (hit == YES)
			return o;
	}
	return o | CONTINUES;
}

/* Returns whether the statement has no effect on the match or the verdict. */
static bool is_harmless(const json_t *statement)
{
	return json_object_get(statement, "counter") || json_object_get(statement, "log") ||
	       json_object_get(statement, "mangle") || json_object_get(statement, "notrack");
}

static unsigned rule_evaluate(struct evaluation *j, const json_t *rule)
{
	const unsigned port_matches = j->port_matches;
	const bool for_port = j->for_port;
	bool only_listed = false, only_unlisted = false; /* which sources the rule is for */
	unsigned missed = 0; /* CONTINUES once another match is uncertain */
	const json_t *statement;
	unsigned o = 0;
	size_t i;

	json_array_foreach (json_object_get(rule, "expr"), i, statement) {
		const json_t *match = json_object_get(statement, "match"),
			     *map = json_object_get(statement, "vmap");
		enum truth t = match ? match_is(j->p, match) : is_harmless(statement) ? YES : MAYBE;

		if (statement_names_port(j->p, statement)) {
			j->port_matches++;
			j->for_port = true;
		}
		o = map ? map_take(j, map) : verdict_take(j, statement);
		if (j->p->from_public && t == MAYBE && statement_reads(statement, "saddr")) {
			only_unlisted |= strcmp(verdict_text(match, "op"), "!=") == 0;
			only_listed |= strcmp(verdict_text(match, "op"), "!=") != 0;
		} else if (!o && t == MAYBE) {
			missed = CONTINUES;
		}
		if (o || t == NO)
			break;
	}
	j->for_port = for_port;
	if (!o)
		return CONTINUES;
	if ((only_listed || only_unlisted) && (for_port || j->port_matches != port_matches))
		return o | CONTINUES;
	return only_listed ? CONTINUES : o | missed;
}

/* A packet that reaches the end of the chain RETURNS. */
static unsigned chain_evaluate(struct evaluation *j, const char *chain)
{
	unsigned o = CONTINUES;
	const json_t *item;
	size_t i;

	if (j->depth == DEPTH_MAX)
		return UNDECIDED;
	j->depth++;
	json_array_foreach (j->rules, i, item) {
		const json_t *rule = json_object_get(item, "rule");

		if (++j->steps > LIMIT_VERDICT_STEPS)
			o = UNDECIDED;
		else if (rule && strcmp(verdict_text(rule, "chain"), chain) == 0 &&
			 strcmp(verdict_text(rule, "table"), j->table) == 0 &&
			 strcmp(verdict_text(rule, "family"), j->family) == 0)
			o = (o - CONTINUES) | rule_evaluate(j, rule);
		if (!(o & CONTINUES))
			break;
	}
	j->depth--;
	return o & CONTINUES ? (o - CONTINUES) | RETURNS : o;
}

enum verdict verdict_of(const json_t *rules, const json_t *chain, const struct verdict_packet *p)
{
	struct evaluation j = {.rules = rules,
			       .p = p,
			       .family = verdict_text(chain, "family"),
			       .table = verdict_text(chain, "table")};
	unsigned o;

	if (strcmp(j.family, "inet") != 0 && strcmp(j.family, p->ipv6 ? "ip6" : "ip") != 0)
		return VERDICT_PASSES;
	o = chain_evaluate(&j, verdict_text(chain, "name"));
	if (o & RETURNS)
		o |= strcmp(verdict_text(chain, "policy"), "drop") == 0 ? DROPS : PASSES;
	return !(o & DROPS) ? VERDICT_PASSES : o & PASSES ? VERDICT_UNKNOWN : VERDICT_DROPS;
}
