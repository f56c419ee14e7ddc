/*
 * Limits of the options of an HTTP route.
 */
#pragma once

#define LIMIT_ROUTE_HEADERS 32u             /* response headers */
#define LIMIT_ROUTE_HEADER_BYTES (8u << 10) /* of all their names and values */
#define LIMIT_ROUTE_HEADER_NAME 255u        /* bytes; HAProxy cannot store a longer name */
#define LIMIT_ROUTE_RATE 1000000u           /* the number in a rate limit */
#define LIMIT_ROUTE_RATE_CLIENTS 50000u     /* of a route; a node forgets the oldest */
