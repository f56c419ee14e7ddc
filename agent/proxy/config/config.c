/*
 * The desired state.
 *
 * This file turns routes, tasks, certificates and challenges into entries (config_impl.h), assigns
 * backends to services, and decides when HAProxy needs a reload.
 */
#include <stdio.h>
#include <string.h>

#include "agent/proxy/config/config_impl.h"
#include "base/clock.h"
#include "base/crypt/secret_buf.h"
#include "base/limits/network/proxy_config.h"
#include "base/limits/network/route_health.h"
#include "model/value/labels.h"

#define COMMAND_BYTES (LIMIT_PROXY_PEM + 256)
#define SERVER_ID_MASK 0x7ffffu /* HAProxy multiplies an ID by 4096 in 32 bits */
/* These are the defaults, which HAProxy 2.6 does not give to a server that is added at runtime. */
#define SERVER_POOL "pool-max-conn -1 pool-purge-delay 5s"
/* A task is probed only after a connection has failed, and excluded after four failed probes. */
#define SERVER_CHECK                                                                               \
	"check inter 24h fastinter 1s downinter 500ms rise 1 fall 4 observe layer4 error-limit 1 " \
	"on-error fastinter"

struct proxy_config *proxy_config_new(void)
{
	struct proxy_config *c = xcalloc(1, sizeof *c);
	const struct strmap no_labels = {0};

	c->timeout_ms = (uint32_t)(label_number(&no_labels, HTTP_TIMEOUT_LABEL) / NS_PER_MS);
	c->idle_timeout_ms = (uint32_t)(label_number(&no_labels, HTTP_IDLE_LABEL) / NS_PER_MS);
	c->command = secret_buf_make(COMMAND_BYTES);
	c->reload = true;
	return c;
}

static struct proxy_service *service_get(struct proxy_config *c, const char *id)
{
	struct proxy_service *s;

	HASH_FIND_STR(c->services, id, s);
	if (!s) {
		s = xcalloc(1, sizeof *s);
		s->id = xstrdup(id);
		HASH_ADD_KEYPTR(hh, c->services, s->id, strlen(s->id), s);
	}
	return s;
}

static void service_free(struct proxy_config *c, struct proxy_service *s)
{
	HASH_DEL(c->services, s);
	table_free(&proxy_route_table, s->route);
	free(s->tasks.v);
	free(s->id);
	free(s);
}

void proxy_config_free(struct proxy_config *c)
{
	struct proxy_service *s, *following;

	if (!c)
		return;
	proxy_entries_free(c);
	HASH_ITER (hh, c->services, s, following)
		service_free(c, s);
	secret_buf_done(&c->command);
	free(c->free_backends.v);
	free(c->backends.v);
	free(c);
}

static void backend_assign(struct proxy_config *c, struct proxy_service *s)
{
	if (c->free_backends.n) {
		s->backend = c->free_backends.v[--c->free_backends.n];
		c->backends.v[s->backend - 1] = s;
	} else {
		*LIST_ADD(&c->backends) = s;
		s->backend = c->backends.n;
	}
	c->reload |= s->backend > c->loaded_backends;
}

static bool needs_custom_backend(const struct proxy_service *s)
{
	return s->route && (s->route->users.n || s->tasks.method != BALANCE_IN_TURN);
}

/* Derives an ID from the server's name, so that all nodes send a client to the same task. */
static uint32_t server_id(const struct proxy_service *s, const char *name)
{
	uint32_t id = ((uint32_t)strtoul(name + strlen(name) - 8, NULL, 16) & SERVER_ID_MASK) + 1;

	for (const struct entry *x = s->servers; x;) {
		bool taken = x->id == id;

		id += taken;
		x = taken ? s->servers : x->owner_next;
	}
	return id;
}

/*
 * A server's name is a digest of all that the runtime API cannot change. It is also the sticky
 * cookie, which must be the same on all nodes, so sticky routes have no backup servers.
 */
static struct entry *server_claim(struct proxy_config *c, struct proxy_service *s,
				  const struct engine_backend *task)
{
	char ip[NET_IP_TEXT], name[DIGEST_TEXT];
	auto_free char *fixed = xasprintf("%s:%u%s%s", net_ip_format(&task->ip, ip), task->port,
					  s->route->protocol == ROUTE_H2C ? " proto h2" : "",
					  task->backup && !s->route->sticky ? " backup" : "");
	auto_free char *identity = xasprintf("%s %s", task->task, fixed);
	auto_free char *key =
		xasprintf("b%zu/%s", s->backend, proxy_digest(identity, strlen(identity), name));
	struct entry *x = proxy_entry_claim(c, &s->servers, ENTRY_SERVER, key);

	if (!x->options) {
		x->id = server_id(s, name);
		x->options = xasprintf("%s id %u " SERVER_POOL " " SERVER_CHECK, fixed, x->id);
	}
	(void)snprintf(x->sample.canary, sizeof x->sample.canary, "%s",
		       task->canary ? task->task : "");
	x->sample.counted &= s->has_canary;
	return x;
}

static void servers_put(struct proxy_config *c, struct proxy_service *s)
{
	enum queue queue = s->servers ? QUEUE_SERVERS : QUEUE_PREPARE;
	bool has_primary = false;

	c->mark++;
	s->has_canary = false;
	LIST_EACH (task, &s->tasks) {
		has_primary |= task->serving && !task->backup;
		s->has_canary |= task->canary;
	}
	LIST_EACH (task, &s->tasks) {
		char weight[16];
		bool only_by_cookie;

		if (!s->route || !s->backend || !task->serving)
			continue;
		only_by_cookie = s->route->sticky && task->backup && has_primary;
		snprintf(weight, sizeof weight, "%u",
			 only_by_cookie ? 0 : MIN_OF(task->weight, ENGINE_BACKEND_WEIGHT_MAX));
		proxy_entry_set(c, server_claim(c, s, task), weight,
				only_by_cookie ? QUEUE_OLD_SERVERS : queue);
	}
	proxy_entries_sweep(c, s->servers);
}

void proxy_config_servers(struct proxy_config *c, const char *service_id,
			  const struct engine_backends *tasks)
{
	struct proxy_service *s = service_get(c, service_id);

	if (tasks->n && tasks->method != s->tasks.method) {
		s->tasks.method = tasks->method;
		c->reload |= s->route != NULL;
	}
	free(s->tasks.v);
	s->tasks.v = tasks->n ? xmemdup(tasks->v, tasks->n * sizeof *tasks->v) : NULL;
	s->tasks.n = tasks->n;
	servers_put(c, s);
}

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

/* Returns a route's value in a map, which the caller frees. README.md has the format. */
static char *route_value(const struct proxy_config *c, const struct proxy_service *s, bool tls,
			 bool redirect, const char *list)
{
	const struct proxy_route *r = s->route;
	uint32_t timeout = r->timeout_ms ? r->timeout_ms : c->timeout_ms;
	uint32_t idle = r->idle_timeout_ms ? r->idle_timeout_ms : c->idle_timeout_ms;
	bool secure = tls || r->https == ROUTE_HTTPS_REDIRECT;
	auto_free char *flags = NULL;

	if (tls && r->https == ROUTE_HTTPS_OFF)
		return xstrdup(":N");
	if (redirect || secure != tls)
		return xasprintf(":%s:%s", secure ? "R" : "r", redirect ? r->hosts.v[0] : "-");
	if (r->auth && !r->users.n)
		return xstrdup(":U");
	if (!s->backend)
		return xstrdup(":-:ui");
	flags = xasprintf("%s%s%s%s%s", r->allow.n ? "A" : "",
			  r->strip_path && r->path[1] ? "P" : "", r->sticky ? "C" : "",
			  r->sticky && r->https == ROUTE_HTTPS_REDIRECT ? "S" : "",
			  timeout != c->timeout_ms || idle != c->idle_timeout_ms ? "T" : "");
	if (!flags[0])
		return xasprintf("b%zu", s->backend);
	return xasprintf(":%s:b%zu:%s:%s:%u:%u", flags, s->backend, r->path, list, timeout, idle);
}

static void lines_put(struct proxy_config *c, struct proxy_service *s)
{
	const struct proxy_route *r = s->route;
	char list[DIGEST_TEXT] = "-";
	const char *host;

	c->mark++;
	if (r && r->allow.n)
		address_list_put(c, s, list);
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
static void hosts_count(struct proxy_config *c, const struct proxy_route *r, bool add)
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

static bool users_equal(const struct bytes *a, const struct bytes *b)
{
	return a->n == b->n && (!a->n || memcmp(a->p, b->p, a->n) == 0);
}

static void route_set(struct proxy_config *c, struct proxy_service *s,
		      const struct proxy_route *route)
{
	struct proxy_route *old = s->route;

	if (route && old && table_equal(&proxy_route_table, old, route))
		return;
	s->route = route ? table_dup(&proxy_route_table, route) : NULL;
	if (route && !s->backend && strcmp(s->id, ROUTE_UI) != 0)
		backend_assign(c, s);
	if (route)
		c->reload |= old ? !users_equal(&old->users, &route->users)
				 : s->customized || needs_custom_backend(s);
	hosts_count(c, old, false);
	table_free(&proxy_route_table, old);
	lines_put(c, s);
	hosts_count(c, route, true);
	servers_put(c, s);
}

static void certificate_set(struct proxy_config *c, const struct proxy_certificate *certificate)
{
	struct entry *x = proxy_entry_claim(c, &c->shared, ENTRY_CERTIFICATE, certificate->host);
	char digest[DIGEST_TEXT];
	bool current;

	proxy_digest(certificate->chain, strlen(certificate->chain), digest);
	current = x->desired && strcmp(x->desired, digest) == 0;
	proxy_entry_set_unchecked(c, x, current ? NULL : certificate);
	if (current)
		proxy_entry_set_error(c, x, NULL);
}

int proxy_config_check_certificate(struct proxy_config *c, struct err *e)
{
	struct entry *x = c->unchecked;
	char digest[DIGEST_TEXT];
	struct err why = ERR_INIT;
	struct bytes pem = {0};
	int r;

	if (!x)
		return 0;
	r = proxy_pem_encode(x->unchecked, &pem, &why);
	proxy_digest(x->unchecked->chain, strlen(x->unchecked->chain), digest);
	proxy_entry_set_unchecked(c, x, NULL);
	proxy_entry_set_error(c, x, r < 0 ? why.msg : NULL);
	if (r < 0)
		return err_set(e, -EINVAL, "%s", why.msg);
	secret_free(x->pem.p, x->pem.n);
	x->pem = pem;
	proxy_entry_set(c, x, digest, QUEUE_CERTIFICATES);
	return 1;
}

void proxy_config_update(struct proxy_config *c, const struct proxy_update *u)
{
	uint64_t mark = ++c->mark;

	STRS_EACH (host, &u->gone_certificates)
		proxy_entry_remove(c, proxy_entry_find(c, ENTRY_CERTIFICATE, host));
	STRS_EACH (token, &u->gone_challenges)
		proxy_entry_remove(c, proxy_entry_find(c, ENTRY_CHALLENGE, token));
	LIST_EACH (challenge, &u->challenges)
		proxy_entry_set(c,
				proxy_entry_claim(c, &c->shared, ENTRY_CHALLENGE, challenge->token),
				challenge->response, QUEUE_PREPARE);
	LIST_EACH (certificate, &u->certificates)
		certificate_set(c, certificate);
	if (u->complete)
		proxy_entries_sweep(c, c->shared);

	STRS_EACH (id, &u->gone_routes)
		route_set(c, service_get(c, id), NULL);
	LIST_EACH (route, &u->routes) {
		struct proxy_service *s = service_get(c, route->id);

		s->mark = mark;
		route_set(c, s, route);
	}
	for (struct proxy_service *s = c->services; u->complete && s; s = s->hh.next)
		if (s->mark != mark)
			route_set(c, s, NULL);
}

const char *proxy_config_error(const struct proxy_config *c)
{
	for (const struct entry *x = c->shared; c->refused && x; x = x->owner_next)
		if (x->error)
			return x->error;
	return NULL;
}

/* Frees the backends of removed routes. HAProxy must have the desired maps. */
static void services_collect(struct proxy_config *c)
{
	struct proxy_service *s, *following;

	HASH_ITER (hh, c->services, s, following) {
		if (s->route || s->lines || s->servers || s->customized)
			continue;
		if (s->backend) {
			c->backends.v[s->backend - 1] = NULL;
			*LIST_ADD(&c->free_backends) = s->backend;
			s->backend = 0;
		}
		if (!s->tasks.n)
			service_free(c, s);
	}
}

void proxy_config_collect(struct proxy_config *c)
{
	/* No more commands go to this HAProxy, so its entries need not be kept. */
	if (c->reload && !c->expected)
		proxy_entries_loaded(c);
	if (!c->queues[QUEUE_ROUTES] && !c->queues[QUEUE_OLD_ROUTES])
		services_collect(c);
	proxy_entries_collect(c);
}

int proxy_config_render(struct proxy_config *c, const struct proxy_layout *layout,
			proxy_file_fn *write_file, void *arg, struct err *e)
{
	int r = proxy_files_render(c, layout, write_file, arg, e);

	c->reload = r < 0;
	c->loaded_backends = proxy_backend_count(c);
	proxy_entries_loaded(c);
	for (struct proxy_service *s = c->services; s; s = s->hh.next)
		s->customized = needs_custom_backend(s);
	for (struct entry *x = c->entries[ENTRY_SERVER]; x; x = x->hh.next)
		x->sample.requests = x->sample.errors = 0;
	return r;
}

const struct proxy_route *proxy_config_backend_route(const struct proxy_config *c,
						     const char *backend)
{
	size_t n = backend[0] == 'b' ? strtoul(backend + 1, NULL, 10) : 0;

	return n && n <= c->backends.n && c->backends.v[n - 1] ? c->backends.v[n - 1]->route : NULL;
}

void proxy_config_trials(const struct proxy_config *c, struct strs *ret)
{
	for (const struct proxy_service *s = c->services; s; s = s->hh.next)
		if (s->has_canary && s->backend && s->backend <= c->loaded_backends &&
		    ret->n < LIMIT_ROUTE_TRIALS)
			*LIST_ADD(ret) = xasprintf("b%zu", s->backend);
}

struct proxy_server_sample *proxy_config_server_sample(struct proxy_config *c, const char *backend,
						       const char *server)
{
	auto_free char *key = xasprintf("%s/%s", backend, server);
	struct entry *x = proxy_entry_find(c, ENTRY_SERVER, key);

	return x ? &x->sample : NULL;
}
