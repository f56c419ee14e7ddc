/*
 * Route matching. See router.h; call.c takes a request from there to its handler.
 */
#include "api/router.h"

#include <stdio.h>
#include <string.h>

#include "api/call.h"
#include "base/mem.h"

#define ROUTES_MAX 256

/* A pattern has at most one {variable}, so it is matched as a prefix and a suffix. */
struct pattern {
	const char *text;
	size_t before_len;
	const char *after; /* NULL if there is no variable */
	bool slashes;      /* the variable may contain slashes */
	char initial;      /* the letter after the first slash, which rules out most routes */
};

struct entry {
	const char *method;
	const struct api_route_name *name;
	struct pattern pattern;
	const struct api_route *route; /* NULL if there is no handler */
	void *ctx;
};

struct api_router {
	struct entry entries[ROUTES_MAX];
	size_t count;
	struct call_hooks hooks;
};

static struct pattern pattern_parse(const char *text)
{
	const char *open = strchr(text, '{'), *close = open ? strchr(open, '}') : NULL;
	struct pattern p = {.text = text, .before_len = strlen(text), .initial = text[1]};

	if (!close)
		return p;
	p.before_len = (size_t)(open - text);
	p.after = close + 1;
	p.slashes = strncmp(close - 3, ":.*", 3) == 0;
	return p;
}

/* Returns whether the path matches. If the pattern has a variable, `ret` points to its value. */
static bool router_pattern_match(const struct pattern *p, const char *path, size_t len,
				 const char **ret, size_t *ret_len)
{
	size_t after_len, n;

	if (len < p->before_len || path[1] != p->initial ||
	    memcmp(path, p->text, p->before_len) != 0)
		return false;
	if (!p->after)
		return len == p->before_len || (len == p->before_len + 1 &&
						strcmp(path, "/networks/") == 0); /* as in Docker */
	after_len = strlen(p->after);
	if (len <= p->before_len + after_len || strcmp(path + len - after_len, p->after) != 0)
		return false;
	n = len - p->before_len - after_len;
	*ret = path + p->before_len;
	*ret_len = n;
	return p->slashes || !memchr(*ret, '/', n);
}

struct api_router *api_router_new(void)
{
	struct api_router *r = xcalloc(1, sizeof(*r));

	for (const struct api_route_name *n = api_all_routes; n->method; n++) {
		if (r->count == ROUTES_MAX)
			abort();
		r->entries[r->count++] = (struct entry){
			.method = n->method, .name = n, .pattern = pattern_parse(n->pattern)};
	}
	return r;
}

void api_router_free(struct api_router *r)
{
	free(r);
}

static struct entry *entry_named(struct api_router *r, const char *method, const char *pattern)
{
	for (size_t i = 0; i < r->count; i++) {
		struct entry *e = &r->entries[i];

		if (strcmp(e->method, method) == 0 && strcmp(e->pattern.text, pattern) == 0)
			return e;
	}
	return NULL;
}

void api_router_add(struct api_router *r, const struct api_route *routes, size_t count, void *ctx)
{
	for (size_t i = 0; i < count; i++) {
		struct entry *e = entry_named(r, routes[i].method, routes[i].pattern);

		if (!e || e->route)
			abort(); /* an unknown route, or one that already has a handler */
		e->route = &routes[i];
		e->ctx = ctx;
	}
}

/* A literal route takes precedence over one with a variable. */
static struct entry *router_entry_find(struct api_router *r, const char *method, const char *path,
				       const char **ret_var, size_t *ret_var_len)
{
	struct entry *found = NULL;
	size_t len = strlen(path);

	for (size_t i = 0; i < r->count && (!found || found->pattern.after); i++) {
		struct entry *e = &r->entries[i];
		const char *var = NULL;
		size_t var_len = 0;

		if (!router_pattern_match(&e->pattern, path, len, &var, &var_len) ||
		    strcmp(e->method, method) != 0 || (found && e->pattern.after))
			continue;
		found = e;
		*ret_var = var;
		*ret_var_len = var_len;
	}
	return found;
}

/* Turns "/v1.41/info" into "/info". Without a prefix, the version is "". */
static const char *version_skip(const char *path, char *ret_version, size_t size)
{
	size_t n = 0;

	*ret_version = 0;
	if (path[0] != '/' || path[1] != 'v')
		return path;
	n = strspn(path + 2, "0123456789.");
	if (n == 0 || path[2 + n] != '/')
		return path;
	snprintf(ret_version, size, "%.*s", (int)n, path + 2);
	return path + 2 + n;
}

void api_router_request(struct http_req *req, void *data)
{
	struct api_router *r = data;
	struct call_target t = {0};
	const char *path = version_skip(http_req_path(req), t.version, sizeof t.version);
	const struct entry *e =
		router_entry_find(r, http_req_method(req), path, &t.var, &t.var_len);

	if (e) {
		t.name = e->name;
		t.route = e->route;
		t.ctx = e->ctx;
	}
	call_start(req, &r->hooks, &t);
}

void api_router_authenticator(struct api_router *r, const struct api_authenticator *a)
{
	r->hooks.auth = a ? *a : (struct api_authenticator){0};
}

void api_router_node(struct api_router *r, const char *(*node)(void *arg), void *arg)
{
	r->hooks.node = node;
	r->hooks.node_arg = arg;
}

void api_router_observe(struct api_router *r,
			void (*responded)(void *arg, const struct api_outcome *o), void *arg)
{
	r->hooks.responded = responded;
	r->hooks.responded_arg = arg;
}

void api_router_measure(struct api_router *r, api_measured_fn measured, void *arg)
{
	r->hooks.measured = measured;
	r->hooks.measured_arg = arg;
}

void api_router_headers(struct http_server *s)
{
	http_server_header(s, "Server", "Shoal/" SHOAL_VERSION " (linux)");
	http_server_header(s, "Api-Version", API_VERSION);
	http_server_header(s, "Ostype", "linux");
}
