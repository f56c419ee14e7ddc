/*
 * Keeping the restrictions of HTTP routes in a rollback.
 *
 * The labels shoal.http.auth and shoal.http.allow restrict a route. The spec that a rollback
 * restores may be older than these labels, although nobody wants the site open. Routes are matched
 * by the hosts and paths that they serve, because their names and even their services can change.
 */
#pragma once

#include "manager/store/store.h"
#include "model/proxy/route.h"
#include "model/swarm/service.h"
#include "model/swarm/stack/stack_record.h"

/* What the rollback of a stack leads to. */
struct routes_target {
	const struct stack_content *content;
	const struct store *pruned;  /* the state without the services that it removes */
	struct proxy_routes *routes; /* of each service in `content` */
};

void routes_target_init(struct routes_target *t, const struct stack_content *content,
			const struct store *pruned);
/* Also accepts a zeroed target. */
void routes_target_done(struct routes_target *t);

/* Returns whether any route in the labels has a password or allowed addresses. */
bool routes_are_restricted(const struct strmap *labels);
/*
 * Gives the routes of `to`, the target of a rollback, the restrictions that their hosts and paths
 * have in `view`. A restricted host or path that `to` serves only as part of a wider route gets a
 * route of its own. If that is impossible, the whole route is restricted, or closed if it would
 * need different restrictions at once. `stack` is the target of a stack's rollback, in which the
 * routes of the stack's other services count too, or else NULL.
 */
void route_restrictions_keep(const struct store *view, const struct routes_target *stack,
			     struct service_spec *to);
