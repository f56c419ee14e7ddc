/*
 * The checks that HTTP routes add to requests for services and secrets.
 *
 * Earlier releases stored any shoal.http.* label. An update that leaves those labels as they are
 * therefore gets a warning in place of each error about them.
 */
#pragma once

#include "manager/control/control.h"

struct routes_target;

/*
 * Calls service_spec_check(), validates the route against the store, and gives its secret's full
 * name to the label. `self` is the service's ID, for an update.
 */
int control_routed_spec_check(struct control *c, struct service_spec *spec, const char *self,
			      struct err *e);
/* Returns whether a service of the request's stack claims something that these routes do. */
bool control_routes_are_reassigned(const struct control *c, const struct strmap *labels);
/*
 * Gives `spec`, which the update `r` has for `s`, the routes that an earlier update has added, if
 * it is part of a stack's deployment that has none for the service. A file with a route replaces
 * them all, so no added route can bypass the access rules of the file's. Sets `spec->routes_added`.
 */
void control_routes_redeploy(struct control *c, const struct service *s,
			     const struct control_request *r, struct service_spec *spec);
/* Calls route_restrictions_keep(), and reports the restrictions that `spec` has got. */
void control_routes_keep(const struct store *view, const struct routes_target *stack,
			 struct service_spec *spec, struct strs *warnings);
/* Refuses new content for the secret `name` that a route which uses it could not read. */
int control_route_rotation_check(const struct control *c, const char *name,
				 const struct bytes *data, struct err *e);
/*
 * Fails unless the proxy can serve the secret as a certificate now, and warns if its chain is
 * incomplete.
 */
int control_certificate_check(struct control *c, const struct secret_spec *s, struct err *e);

struct acme_settings;
/* Validates the zones of the DNS-01 challenge, and puts their names into canonical form. */
int control_acme_dns_prepare(struct control *c, struct acme_settings *a, struct err *e);

struct proxy_settings;
/* Validates the zones and the TTL of --dns-records, and puts the zones into canonical form. */
int control_dns_records_prepare(struct control *c, struct proxy_settings *p, struct err *e);
/* Resolves the trusted services, and warns about a trusted subnet that contains a node. */
int control_proxy_trust_prepare(struct control *c, struct proxy_settings *p, struct err *e);
/* Warns if a change ends the trust in a service. `updated` is NULL for a removal. */
void control_proxy_trust_warn(struct control *c, const struct service *old,
			      const struct service *updated);

/* Deletes the pause of a service that is being removed, if it has one. */
void control_pause_delete(struct control *c, const char *service);
/*
 * Pauses the services of a stack that have taken over a host of a paused one, as after a rename.
 * c->view is the state before the deployment, and `after` has its changes.
 */
int control_pauses_inherit(struct control *c, const struct store *after, const char *stack,
			   struct err *e);
