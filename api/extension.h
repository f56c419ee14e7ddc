/*
 * Checks of the parameters and bodies of the routes that Shoal adds to the Engine API.
 *
 * Docker's routes ignore what they do not know, and their clients rely on that. Shoal's own routes
 * report it. They refuse a request that could change something against the client's intent: one
 * with a flag that is neither true nor false, or with a dry run that the route would not recognise.
 * Anything else gets a warning (call_warn()), because earlier releases accepted it.
 *
 * Docker's routes refuse only a dry run, which no client of Docker asks for.
 */
#pragma once

#include "api/router.h"

/* These return 0 or -EINVAL. Invalid JSON passes, and is left to the handler. */
int extension_query_check(struct api_req *r, struct err *e);
int extension_body_check(const struct api_req *r, struct err *e);
/* Returns whether extension_body_check() needs a body that the route itself would discard. */
bool extension_wants_body(const struct api_req *r);
/*
 * Warns about members of the JSON body that are in neither table, at any depth. `more` may be NULL.
 * Does nothing on Docker's routes.
 */
void extension_members_warn(struct api_req *r, const struct table *t, const struct table *more);
