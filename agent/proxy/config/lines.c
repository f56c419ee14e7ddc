/*
 * The lines that a route has in the maps.
 */
#include <string.h>

#include "agent/proxy/config/config_impl.h"

/*
 * Adds a subnet to an address list. All lists share one map of text prefixes, with addresses in
 * hex, so a subnet that ends within a digit takes a line for each value of that digit.
 */
static void allowed_put(struct proxy_config *c, struct proxy_service *s, const char *list,
			const char *text)
{
	static const char digits[] = "0123456789ABCDEF";
	struct net_prefix subnet;
	unsigned n;

	if (net_prefix_parse(text, &subnet) < 0)
		return;
	subnet = net_prefix_subnet(&subnet);
	n = (subnet.len + 3u) / 4;
	for (unsigned rest = 0; rest < 1u << (4 * n - subnet.len); rest++) {
		char prefix[2 * sizeof subnet.ip.b + 1] = "";
		auto_free char *key = NULL;

		for (unsigned i = 0; i < n; i++) {
			unsigned byte = subnet.ip.b[i / 2], digit = i % 2 ? byte & 15 : byte >> 4;

			prefix[i] = digits[i == n - 1 ? digit | rest : digit];
		}
		key = xasprintf("%s/%u/%s", list, 2 * net_ip_size(subnet.ip.family), prefix);
		proxy_entry_set(c, proxy_entry_claim(c, &s->lines, ENTRY_ALLOW, key), "1",
				QUEUE_PREPARE);
	}
}

/* Names the list after its content, so that a route changes from one whole list to another. */
static void address_list_put(struct proxy_config *c, struct proxy_service *s,
			     char ret_name[DIGEST_TEXT])
{
	auto_buf content = BUF_INIT(strlen(s->id) + s->route->allow.n * NET_PREFIX_TEXT * 2);

	(void)buf_adds(&content, s->id);
	STRS_EACH (subnet, &s->route->allow)
		(void)buf_addf(&content, " %s", subnet);
	proxy_digest(content.p, content.len, ret_name);
	STRS_EACH (subnet, &s->route->allow)
		allowed_put(c, s, ret_name, subnet);
}

/* Returns the part of a route's value before "@", which the caller frees. */
static char *route_settings(const struct proxy_config *c, const struct proxy_service *s, bool tls,
			    bool redirect, const char *list)
{
	const struct proxy_route *r = s->route;
	uint32_t timeout = r->timeout_ms ? r->timeout_ms : c->timeout_ms;
	uint32_t idle = r->idle_timeout_ms ? r->idle_timeout_ms : c->idle_timeout_ms;
	bool secure = tls || r->https == ROUTE_HTTPS_REDIRECT;
	const char *hsts =
		tls && str_is_set(strmap_get(&r->options.headers, ROUTE_HSTS)) ? "H" : "";
	auto_free char *last = hsts[0] ? xasprintf(":b%zu", s->backend) : xstrdup("");
	auto_free char *flags = NULL;

	if (tls && r->https == ROUTE_HTTPS_OFF)
		return xstrdup(":N");
	if (redirect || secure != tls)
		return xasprintf(":%s%s:%s%s", secure ? "R" : "r", hsts,
				 redirect ? r->hosts.v[0] : "-", last);
	if (r->auth && !r->users.n)
		return xasprintf(":U%s%s", hsts, last);
	if (!s->backend)
		return xstrdup(":-:ui");
	flags = xasprintf("%s%s%s%s%s%s%s", hsts, r->options.cross_site ? "X" : "",
			  r->allow.n ? "A" : "", r->strip_path && r->path[1] ? "P" : "",
			  r->sticky ? "C" : "",
			  r->sticky && r->https == ROUTE_HTTPS_REDIRECT ? "S" : "",
			  timeout != c->timeout_ms || idle != c->idle_timeout_ms ? "T" : "");
	if (!flags[0])
		return xasprintf("b%zu", s->backend);
	return xasprintf(":%s:b%zu:%s:%s:%u:%u%s", flags, s->backend, r->path, list, timeout, idle,
			 last);
}

/* Returns a route's value in a map, which the caller frees. README.md has the format. */
static char *route_value(const struct proxy_config *c, const struct proxy_service *s, bool tls,
			 bool redirect, const char *list)
{
	auto_free char *settings = route_settings(c, s, tls, redirect, list);

	return xasprintf("%s@%s", settings, s->id);
}

void proxy_lines_put(struct proxy_config *c, struct proxy_service *s)
{
	const struct proxy_route *r = s->route;
	char list[DIGEST_TEXT] = "-";
	const char *host;

	c->mark++;
	if (r && r->allow.n)
		address_list_put(c, s, list);
	if (r)
		proxy_options_put(c, s);
	for (size_t i = 0; r && (host = proxy_route_host(r, i)); i++) {
		auto_free char *key = xasprintf("%s%s/", host, r->path[1] ? r->path : "");
		auto_free char *https = route_value(c, s, true, i >= r->hosts.n, list);
		auto_free char *http = route_value(c, s, false, i >= r->hosts.n, list);

		proxy_entry_set(c, proxy_entry_claim(c, &s->lines, ENTRY_HTTPS, key), https,
				QUEUE_ROUTES);
		proxy_entry_set(c, proxy_entry_claim(c, &s->lines, ENTRY_HTTP, key), http,
				QUEUE_ROUTES);
	}
	proxy_entries_sweep(c, s->lines);
}

/*
 * Adds or removes a route's references to its hosts in hosts.map, which keeps their other paths
 * from a wildcard route of possibly another stack. A route for "/" leaves no other path.
 */
void proxy_hosts_count(struct proxy_config *c, const struct proxy_route *r, bool add)
{
	const char *host;

	for (size_t i = 0; r && r->path[1] && (host = proxy_route_host(r, i)); i++) {
		struct entry *x = proxy_entry_claim(c, NULL, ENTRY_HOST, host);

		x->routes = add ? x->routes + 1 : x->routes - 1;
		if (x->routes)
			proxy_entry_set(c, x, "1", QUEUE_ROUTES);
		else
			proxy_entry_remove(c, x);
	}
}
