/*
 * Checks of the parameters and bodies of the routes that Shoal adds to the Engine API.
 *
 * Docker's routes ignore what they do not know, and their clients rely on that. Shoal's own routes
 * report it. They refuse a request that could change something against the client's intent: one
 * with a flag that is neither true nor false, or with a dry run that the route would not recognise.
 * Anything else gets a warning (call_warn()), because earlier releases accepted it.
 */
#pragma once

#include "api/router.h"

/* These return 0 or -EINVAL, and accept all requests for Docker's routes. */
int extension_query_check(struct api_req *r, struct err *e);
/*
 * Looks for members of the JSON body that are in neither table, at any depth. `more` may be NULL.
 * Invalid JSON passes, and is left to json_read().
 */
int extension_members_check(struct api_req *r, const struct table *t, const struct table *more,
			    struct err *e);
