/*
 * Limits of API tokens, their certificates, and the JSON that API clients send.
 */
#pragma once

#define LIMIT_TOKENS 4096           /* tokens of a swarm, including expired ones */
#define LIMIT_TOKEN_NAME 63         /* characters of a token's name */
#define LIMIT_TOKEN_LIFE_DAYS 36500 /* the longest time until a token expires */
#define LIMIT_TOKEN_EXPIRED_DAYS 30 /* after that long, creating a token deletes expired ones */
#define LIMIT_TOKEN_WAITERS 1024    /* requests that wait for the leader to confirm a token */
#define LIMIT_TOKEN_BARRIER_MS 100  /* the least time between two such confirmations */
#define LIMIT_TOKEN_STALE_MS 5000   /* that streams stay open on a manager without a leader */
#define LIMIT_TOKEN_FAREWELL_MS \
	90000               /* for the response to a request that revokes its own access */
#define LIMIT_JSON_DEPTH 64 /* nested arrays and objects in a client's JSON */
#define LIMIT_JSON_FIELD_VALUES (1u << 16) /* values of JSON in a query, a header or a string */
