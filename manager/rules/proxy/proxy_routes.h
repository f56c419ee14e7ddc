/*
 * The proxy's settings, nodes and routes, as they follow from the store.
 *
 * A claim is a host with a path. Requests that would give a claim two owners are refused, but
 * earlier releases stored the labels without checking them. In such a conflict the web UI wins,
 * and then the oldest service. Invalid labels claim nothing.
 */
#pragma once

#include "manager/store/store.h"
#include "model/proxy/route.h"
#include "model/swarm/proxy/pause.h"
#include "model/swarm/proxy/proxy.h"
#include "model/swarm/secret.h"

#define store_proxy(s) ((const struct swarm_proxy *)store_get(s, KIND_PROXY, PROXY_ID))
/* Returns the settings, or NULL unless the proxy is enabled. */
const struct proxy_settings *proxy_enabled(const struct store *s);
#define store_pause(s, service) ((const struct site_pause *)store_get(s, KIND_PAUSE, service))
/* Returns since when the routes of the service with this ID are paused, or 0 if they are not. */
int64_t proxy_paused_since(const struct store *s, const char *service);
/* Returns whether the proxy is enabled and its constraints match the node, which may be NULL. */
bool proxy_node_selected(const struct store *s, const struct node *n);

/*
 * Gets the route with this ID, or ROUTE_UI, into the zeroed `ret`, without `users`, whether or
 * not the proxy is enabled. Returns 1, 0 if there is none, -EINVAL if the labels are invalid, or
 * -EEXIST if one of its claims has another owner. The message names no other service.
 */
int proxy_route_get(const struct store *s, const char *id, struct proxy_route *ret, struct err *e);
/* Appends the IDs of a service's routes, or its own if they are invalid. NULL is the web UI. */
void proxy_service_routes(const struct service *service, struct strs *ret);
/* Returns the secret that a service with these labels means, or NULL. Its stack's comes first. */
const struct secret *proxy_route_secret(const struct store *s, const struct strmap *labels,
					const char *name);
/* Fills in `users` if the route has `auth`. Returns 0, -ENOENT or -EINVAL. */
int proxy_route_users(const struct store *s, struct proxy_route *r, struct err *e);
/* Appends ROUTE_UI if it is set, and the IDs of all services with route labels, valid or not. */
void proxy_route_ids(const struct store *s, struct strs *ret);
/* Returns whether a route serves the host over HTTPS. */
bool proxy_host_needs_certificate(const struct store *s, const char *host);

/*
 * Returns the oldest service other than `self` that claims `path` on the host, or NULL. A NULL
 * `path` stands for any.
 */
const struct service *proxy_claim_owner(const struct store *s, const char *host, const char *path,
					const char *self);
/* Returns the service that serves the host and path, or NULL. */
const struct service *service_serving(const struct store *view, const char *host, const char *path);
/* Returns the host at which the request ends after all redirects. The caller frees it. */
char *host_followed(const struct store *view, const char *host, const char *path);
/* Returns whether the object is a version of a secret with the credentials of a DNS provider. */
bool proxy_secret_is_dns(const struct store *s, const struct object *o);
/* Returns whether the host is the web UI's, which shares it with no service. */
bool proxy_host_is_ui(const struct store *s, const char *host);
/* Returns -EINVAL if the spec publishes a port on which the proxy listens. */
int proxy_published_check(const struct store *s, const struct service_spec *spec, struct err *e);
/*
 * Prepares an automatic rollback. If a route of the previous spec has lost a claim or its secret,
 * the spec gets the current routes, with its own ports and protocols, and this returns true.
 */
bool proxy_route_keep(const struct store *s, struct service *service);
