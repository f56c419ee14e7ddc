/*
 * Limits of the checks that an HTTP route works.
 */
#pragma once

/* How long a new version may have the route's port open only on an unusable address. */
#define LIMIT_ROUTE_ADDRESS_MS 20000
/* Wait for a task of the last good version that has no probe, and listens on no port yet. */
#define LIMIT_ROUTE_START_MS 120000
/* Time for the nodes to report that a changed route does not reach the running tasks. */
#define LIMIT_ROUTE_CHECK_MS 5000
/* Extension of the hold of canaries that fail most requests, but have had too few to be sure. */
#define LIMIT_ROUTE_DOUBT_MS 60000

#define LIMIT_ROUTE_ERRORS 5         /* failed requests from which a route or a canary is failing */
#define LIMIT_ROUTE_FAILING_MS 60000 /* for which a route without further requests stays so */
#define LIMIT_ROUTE_TRIALS 256       /* routes with canaries whose tasks a proxy samples */
