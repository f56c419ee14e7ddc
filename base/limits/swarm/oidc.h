/*
 * Limits of OIDC rules, identity tokens and their exchange.
 */
#pragma once

#define LIMIT_OIDC_RULES 256       /* rules of a swarm */
#define LIMIT_OIDC_NAME 50         /* characters of a rule's name */
#define LIMIT_OIDC_CLAIMS 32       /* conditions of a rule */
#define LIMIT_OIDC_TEXT 512        /* bytes of a URL, an audience or a condition */
#define LIMIT_OIDC_LIFE_HOURS 12   /* the longest lifetime of an exchanged token */
#define LIMIT_OIDC_RULE_TOKENS 256 /* valid tokens of one rule */
#define LIMIT_OIDC_TOKENS 4096     /* valid tokens of all rules */
#define LIMIT_OIDC_IDENTITY 255    /* bytes of the text that names a job or a person */

#define LIMIT_OIDC_JWT (12u << 10) /* bytes of an identity token */
#define LIMIT_OIDC_BODY (8u << 10) /* bytes of an exchange's body */
#define LIMIT_OIDC_SKEW_S 60       /* how far an issuer's clock may be ahead */
#define LIMIT_OIDC_SOURCE_RATE 20  /* exchanges a second from one address */
#define LIMIT_OIDC_SOURCES 1024    /* addresses that are remembered */
#define LIMIT_OIDC_VERIFY_RATE 250 /* signatures a second for failed addresses, and for others */
#define LIMIT_OIDC_BURST 100       /* exchanges at once, for both rates */

#define LIMIT_OIDC_DOCUMENT (128u << 10) /* bytes of a discovery document or a key set */
#define LIMIT_OIDC_FETCH_MS 10000        /* for each of the two */
#define LIMIT_OIDC_TEST_MS 5000          /* for each request of the test of a provider */
#define LIMIT_OIDC_REFETCH_MS 5000  /* from the end of one fetch of an issuer's keys to the next */
#define LIMIT_OIDC_FRESH_MS 300000  /* how long keys are used without a fetch */
#define LIMIT_OIDC_STALE_MS 3600000 /* how long they are used if fetches fail */
#define LIMIT_OIDC_WAITERS 64 /* exchanges that wait for keys; one issuer gets half of the rest */

#define LIMIT_SSO_WAITERS 32       /* sign-ins that wait for a provider on one manager */
#define LIMIT_SSO_SOURCE_WAITERS 8 /* those from one address */
#define LIMIT_SSO_PERSON_TOKENS 8  /* of one person and rule, for browsers and for the CLI each */
#define LIMIT_SSO_WARNING_NAMES 20 /* names in a warning about a removed person */
#define LIMIT_SSO_REMOVED 1024     /* removed people whom a swarm keeps out */
#define LIMIT_SSO_RULE_NAMES 2048  /* bytes of the list of a person's rules */
#define LIMIT_SSO_CALLBACKS 16     /* of one provider */
#define LIMIT_SSO_WAIT_MS 600000   /* for which the CLI waits for the person */
#define LIMIT_SSO_REQUEST_MS 2000  /* for a browser's request to the CLI */
