/*
 * Limits of API tokens, the API's certificates, and the JSON that API clients send.
 */
#pragma once

#define LIMIT_TOKENS 4096           /* tokens of a swarm, including expired ones */
#define LIMIT_TOKEN_NAME 63         /* characters of a token's name */
#define LIMIT_TOKEN_LIFE_DAYS 36500 /* the longest time until a token expires */
#define LIMIT_TOKEN_EXPIRED_DAYS 30 /* how long an expired token is kept at least */
#define LIMIT_TOKEN_USE_MS 60000    /* a manager records each token's use once in this period */
#define LIMIT_TOKEN_WAITERS 128     /* requests with unknown tokens that wait for the leader */
#define LIMIT_TOKEN_BARRIER_MS 200  /* the least time between two such confirmations */
#define LIMIT_TOKEN_STALE_MS 10000  /* how long tokens keep their streams without a leader */
/* The time for the response to a request that may end its own access. */
#define LIMIT_TOKEN_FAREWELL_MS 90000
#define LIMIT_SERVER_NAMES 128 /* names and addresses in a server certificate from the swarm */
#define LIMIT_JSON_DEPTH 64    /* nested arrays and objects in a client's JSON */
#define LIMIT_JSON_FIELD_VALUES (1u << 16)  /* values of JSON in a query, a header or a string */
#define LIMIT_JSON_DEPLOY_VALUES (1u << 16) /* values in the body of a caller that is no admin */
#define LIMIT_JSON_OBJECTS 132000 /* objects in a client's JSON; fits every TCP and UDP port */
#define LIMIT_JSON_ITEMS_PART 4   /* objects in arrays may be a quarter of the limit on values */
