/*
 * Limits of the proxy's certificates and of the ACME client.
 */
#pragma once

#define LIMIT_SITE_PEM                                                             \
	14000 /* bytes of a chain with its key, which must fit one HAProxy command \
	       */
#define LIMIT_OWN_CERTIFICATES 64     /* secrets in the proxy's settings */
#define LIMIT_CERTIFICATES_KEPT 10000 /* stored certificates above which no unused one is kept */

#define LIMIT_ACME_ATTEMPTS \
	4 /* in progress at once, and as many again for names that have failed */
#define LIMIT_ACME_RESPONSE (64u << 10) /* bytes of a response */
#define LIMIT_ACME_URL 2048             /* bytes of a URL or a nonce from the CA */
#define LIMIT_ACME_REQUEST_MS 60000     /* for one request to the CA */
#define LIMIT_ACME_REQUESTS 100         /* in one attempt */
#define LIMIT_ACME_RETRIES 3            /* of requests with a transient error, in one attempt */
#define LIMIT_ACME_BUSY_S 10            /* a longer Retry-After with an error ends the attempt */
#define LIMIT_ACME_ATTEMPT_MS 300000    /* after which an attempt begins no request */
#define LIMIT_ACME_RETRY_AFTER_S (8 * 86400LL) /* a longer Retry-After is shortened to this */
#define LIMIT_ACME_SPREAD_MS 30000 /* that the proxy's nodes have to serve a challenge */
#define LIMIT_ACME_POLL_S 10 /* of a Retry-After without an error, times the number of the poll */
#define LIMIT_ACME_ERROR 900 /* bytes of a failure's message; its URLs are kept whole */
#define LIMIT_ACME_RENEWAL_POLL_MIN 1440 /* minutes between requests for renewal information */
/* Let's Encrypt allows 300 orders at once, and then one every 36 seconds. */
#define LIMIT_ACME_BUDGET 250
#define LIMIT_ACME_BUDGET_REFILL_S 40

#define LIMIT_ACME_DNS_ZONES 64        /* with --acme-dns */
#define LIMIT_ACME_DNS_SECRET 4096     /* bytes of a DNS provider's credentials */
#define LIMIT_ACME_DNS_ALIASES 8       /* CNAME records in a row that lead to a challenge */
#define LIMIT_ACME_DNS_EXCHANGE_S 5    /* for each step of a request to a name server */
#define LIMIT_ACME_DNS_WAIT_MIN 2      /* minutes that name servers have to serve a challenge */
#define LIMIT_ACME_DNS_RECORDS 1000    /* stored records above which DNS-01 orders fail */
#define LIMIT_ACME_DNS_REMOVAL_S 86400 /* after which a record's failed removal is not repeated */
