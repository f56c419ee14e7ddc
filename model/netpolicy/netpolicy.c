/*
 * Parses and matches the rules of network policies. See netpolicy.h.
 */
#include "model/netpolicy/netpolicy.h"

#include <errno.h>
#include <string.h>

#include "base/limits/network/policy.h"
#include "base/mem.h"
#include "base/parse.h"
#include "model/value/labels.h"

#define NOBODY "none"
#define SEPARATORS ", \t\n"
#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

#define T struct netpolicy
static const struct field netpolicy_fields[] = {
	FIELD_STR(T, 1, from, "From", FIELD_OMIT),
	FIELD_STR(T, 2, to, "To", FIELD_OMIT),
	FIELD_STR(T, 3, stack, "Stack", FIELD_OMIT),
	FIELD_BOOL(T, 4, routed, "Routed", FIELD_OMIT),
	FIELD_U32(T, 5, route_port, "RoutePort", FIELD_OMIT),
	FIELD_LIST(T, 6, named_routes, "NamedRoutes", FIELD_OMIT, route_target),
};
#undef T
TABLE_DEFINE(netpolicy, netpolicy_fields, TABLE_REST(netpolicy));

const char *netpolicy_label(enum netpolicy_direction d)
{
	return d == NETPOLICY_FROM ? ALLOW_FROM_LABEL : ALLOW_TO_LABEL;
}

const char *netpolicy_text(const struct netpolicy *p, enum netpolicy_direction d)
{
	if (!p)
		return NULL;
	return d == NETPOLICY_FROM ? p->from : p->to;
}

bool netpolicy_restricts(const struct netpolicy *p)
{
	return p && (p->from || p->to);
}

bool netpolicy_equal(const struct netpolicy *a, const struct netpolicy *b)
{
	if (!netpolicy_restricts(a) || !netpolicy_restricts(b))
		return netpolicy_restricts(a) == netpolicy_restricts(b);
	return table_equal(&netpolicy_table, a, b);
}

void netpolicy_rules_done(struct netpolicy_rules *rules)
{
	LIST_EACH (r, rules) {
		free(r->text);
		free(r->stack);
		free(r->service);
	}
	free(rules->v);
	*rules = (struct netpolicy_rules){0};
}

static bool rule_range_parse(const char *text, struct netpolicy_rule *r)
{
	struct net_prefix p = {0};

	if (net_ip_parse(text, &p.ip) == 0)
		p.len = (uint8_t)(net_ip_size(p.ip.family) * 8);
	else if (net_prefix_parse(text, &p) < 0)
		return false;
	r->range = net_prefix_subnet(&p);
	return true;
}

static bool rule_ports_parse(const char *text, struct netpolicy_rule *r)
{
	static const char *const protocols[] = {"/tcp", "/udp", "/sctp"};
	const char *rest;

	if (port_range_parse(text, &rest, &r->first, &r->last) < 0 || !r->first)
		return false;
	for (size_t i = 0; i < ARRAY_LEN(protocols); i++)
		if (strcmp(*rest ? rest : protocols[0], protocols[i]) == 0)
			r->protocol = protocols[i] + 1;
	return r->protocol != NULL;
}

/* Returns the separator between the stack and the short name, or NULL if there is no stack. */
static const char *stack_end(const char *text, const char *own)
{
	const char *slash = strchr(text, '/'), *pattern = strstr(text, "_*");
	size_t n = strlen(own);

	if (slash || pattern)
		return slash ? slash : pattern;
	return n && strncmp(text, own, n) == 0 && text[n] == '_' ? text + n : strchr(text, '_');
}

static bool rule_services_parse(const char *text, const char *own, struct netpolicy_rule *r)
{
	const char *end = stack_end(text, own), *name = end ? end + 1 : text;
	bool foreign = end && strncmp(text, "./", 2) != 0;

	if (strcmp(text, "*") == 0)
		return true;
	r->stack = foreign ? xstrndup(text, (size_t)(end - text)) : xstrdup(own);
	if (foreign && (r->stack[strspn(r->stack, NAME_CHARS)] || *text == '_'))
		return false;
	if (strcmp(name, "*") == 0)
		return *r->stack != '\0';
	r->service = *r->stack ? xasprintf("%s_%s", r->stack, name) : xstrdup(name);
	return *name && !name[strspn(name, NAME_CHARS)];
}

/* Returns what is wrong with r->text, or NULL. */
static const char *rule_parse(const char *own, struct netpolicy_rule *r)
{
	auto_free char *peer = xstrdup(r->text);
	char *bracket = *peer == '[' ? strchr(peer, ']') : NULL;
	char *colon = strchr(bracket ? bracket : peer, ':');

	if (rule_range_parse(peer, r))
		return NULL;
	if (colon && !rule_ports_parse(colon + 1, r))
		return "write ports as in web:80, web:8000-8100, web:53/udp or [fd00::/64]:443";
	if (colon)
		*colon = '\0';
	if (bracket && !bracket[1]) {
		*bracket = '\0';
		return rule_range_parse(peer + 1, r) ? NULL : "brackets must hold an address";
	}
	if (strcmp(peer, NOBODY) == 0)
		return NOBODY " must be the whole value";
	if (rule_range_parse(peer, r) || rule_services_parse(peer, own, r))
		return NULL;
	if (strcmp(peer, "./*") == 0)
		return "the service is in no stack; name its peers, or use STACK_*";
	return "expected a service, ./*, STACK_*, *, an IP address or a CIDR range; host names are "
	       "not "
	       "supported";
}

int netpolicy_parse(const struct netpolicy *p, enum netpolicy_direction d,
		    struct netpolicy_rules *ret, struct err *e)
{
	const char *at = netpolicy_text(p, d), *label = netpolicy_label(d);
	auto_netpolicy_rules rules = {0};

	*ret = rules;
	if (!at || strcmp(at, NOBODY) == 0)
		return 0;
	if (strlen(at) > LIMIT_POLICY_TEXT)
		return err_set(e, -EINVAL, "the label %s is longer than %d bytes; use STACK_*",
			       label, LIMIT_POLICY_TEXT);
	for (at += strspn(at, SEPARATORS); *at; at += strspn(at, SEPARATORS)) {
		struct netpolicy_rule *r = LIST_ADD(&rules);
		const char *why;

		r->text = xstrndup(at, strcspn(at, SEPARATORS));
		at += strlen(r->text);
		why = rule_parse(str_or_empty(p->stack), r);
		if (why)
			return err_set(e, -EINVAL, "invalid rule \"%.100s\" in the label %s: %s",
				       r->text, label, why);
	}
	if (!rules.n || rules.n > LIMIT_POLICY_RULES)
		return err_set(e, -EINVAL,
			       "the label %s has %zu rules: it needs 1 to %d, or the value " NOBODY,
			       label, rules.n, LIMIT_POLICY_RULES);
	*ret = rules;
	rules = (struct netpolicy_rules){0};
	return 0;
}

/* Only an admin can create a service without a stack, so the name of such a service suffices. */
bool netpolicy_rule_names(const struct netpolicy_rule *r, const char *service, const char *stack)
{
	if (r->range.ip.family || !str_is_set(service))
		return false;
	if (!r->stack)
		return true;
	if (str_is_set(stack) && strcmp(stack, r->stack) != 0)
		return false;
	if (r->service)
		return strcmp(service, r->service) == 0;
	return str_is_set(stack) || (strncmp(service, r->stack, strlen(r->stack)) == 0 &&
				     service[strlen(r->stack)] == '_');
}

bool netpolicy_rule_has_port(const struct netpolicy_rule *r, const char *protocol, uint32_t port)
{
	return !r->protocol ||
	       (strcmp(r->protocol, protocol) == 0 && port >= r->first && port <= r->last);
}
