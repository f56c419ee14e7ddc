/*
 * Limits of HTTP routes and of the proxy's settings.
 */
#pragma once

#define LIMIT_SERVICE_ROUTES 8u     /* routes of one service */
#define LIMIT_ROUTE_NAME 32u        /* bytes */
#define LIMIT_ROUTE_HOSTS 32u       /* host names in one label */
#define LIMIT_ROUTE_PATH 200u       /* bytes */
#define LIMIT_ROUTE_ALLOWED 64u     /* subnets of allowed clients */
#define LIMIT_ROUTE_TIMEOUT_S 86400 /* of either timeout */
#define LIMIT_ROUTE_USERS 100u      /* in a secret for basic authentication */
/* The proxy hashes the password of every login attempt, and other routes wait meanwhile. */
#define LIMIT_ROUTE_BCRYPT_COST 10u
#define LIMIT_ROUTE_SHA_ROUNDS 20000u

#define LIMIT_PROXY_SETTINGS (128u << 10) /* bytes, encoded */
#define LIMIT_PROXY_FRAME_ENTRIES 16u     /* routes, certificates and challenges in one frame */
