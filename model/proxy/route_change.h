/*
 * Which route of a service continues which, when its labels change.
 *
 * A route can keep an earlier port: for old tasks during an update, after a failed deployment, and
 * in a rollback. The route's name alone must not decide that. If the hosts of a protected port move
 * to another name, the route with the old name would serve that port under other access rules.
 */
#pragma once

#include "model/proxy/route.h"

/* Returns the route in `before` that `r`, which is in `after`, continues, or NULL if it is new. */
const struct proxy_route *route_predecessor(const struct proxy_routes *before,
					    const struct proxy_routes *after,
					    const struct proxy_route *r);
/*
 * Takes the targets of the routes in the labels `before`, and returns them under the names of the
 * routes in `after` that continue them. The caller frees the result.
 */
struct route_targets route_targets_continue(const struct route_targets *targets,
					    const struct strmap *before,
					    const struct strmap *after);
