/*
 * The servers of a backend, which stand for the service's tasks.
 */
#include <stdio.h>
#include <string.h>

#include "agent/proxy/config/config_impl.h"

#define SERVER_ID_MASK 0x7ffffu /* HAProxy multiplies an ID by 4096 in 32 bits */
/* These are the defaults, which HAProxy 2.6 does not give to a server that is added at runtime. */
#define SERVER_POOL "pool-max-conn -1 pool-purge-delay 5s"
/* A task is probed only after a connection has failed, and excluded after four failed probes. */
#define SERVER_CHECK                                                                               \
	"check inter 24h fastinter 1s downinter 500ms rise 1 fall 4 observe layer4 error-limit 1 " \
	"on-error fastinter"
/* Most servers that speak HTTP/2 accept WebSockets only over HTTP/1.1. */
#define SERVER_OPTIONS "ws h1 " SERVER_POOL " " SERVER_CHECK

/*
 * Tasks have self-signed certificates. HAProxy reuses a connection only for the same name, so it
 * must keep more idle ones than a route with several hosts has requests at once.
 */
#define SERVER_TLS " ssl verify none sni req.hdr(host),field(1,:) pool-low-conn 16"

static const char *const protocol_options[ROUTE_PROTOCOLS] = {
	[ROUTE_HTTP1] = "",
	[ROUTE_H2C] = " proto h2",
	[ROUTE_HTTP1_TLS] = SERVER_TLS,
	[ROUTE_H2_TLS] = SERVER_TLS " alpn h2 proto h2",
};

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

static bool is_http2(enum route_protocol protocol)
{
	return protocol == ROUTE_H2C || protocol == ROUTE_H2_TLS;
}

static enum route_protocol task_protocol(const struct proxy_service *s,
					 const struct engine_backend *task)
{
	return task->has_protocol ? task->protocol : s->route->protocol;
}

/*
 * A server's name is a digest of all that the runtime API cannot change. It is also the sticky
 * cookie, which must be the same on all nodes, so sticky routes have no backup servers.
 */
static struct entry *server_claim(struct proxy_config *c, struct proxy_service *s,
				  const struct engine_backend *task)
{
	const enum route_protocol protocol = task_protocol(s, task);
	char ip[NET_IP_TEXT], name[DIGEST_TEXT];
	auto_free char *fixed = xasprintf("%s:%u%s%s", net_ip_format(&task->ip, ip), task->port,
					  protocol_options[protocol],
					  task->backup && !s->route->sticky ? " backup" : "");
	auto_free char *identity = xasprintf("%s %s", task->task, fixed);
	auto_free char *key =
		proxy_server_key(c, s, task->task, proxy_digest(identity, strlen(identity), name));
	struct entry *x = proxy_entry_claim(c, &s->servers, ENTRY_SERVER, key);

	if (!x->options) {
		x->id = server_id(s, name);
		memcpy(x->task, task->task, sizeof x->task);
		/* With a port of its own, a probe uses no TLS, for which it would have no name. */
		x->options =
			xasprintf("%s id %u " SERVER_OPTIONS " port %u", fixed, x->id, task->port);
	}
	(void)snprintf(x->sample.canary, sizeof x->sample.canary, "%s",
		       task->canary ? task->task : "");
	x->sample.counted &= s->has_canary;
	return x;
}

void proxy_servers_put(struct proxy_config *c, struct proxy_service *s)
{
	enum queue queue = s->servers ? QUEUE_SERVERS : QUEUE_PREPARE;
	bool has_primary = false, has_http2 = false;

	c->mark++;
	s->has_canary = false;
	LIST_EACH (task, &s->tasks) {
		has_primary |= task->serving && !task->backup;
		s->has_canary |= task->canary;
		has_http2 |= s->route && task->serving && is_http2(task_protocol(s, task));
	}
	if (s->route)
		proxy_backend_protocol_put(c, s, has_http2);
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
	proxy_entries_sweep(c, s->task_lines);
	proxy_lost_servers_abort(c, s);
}
