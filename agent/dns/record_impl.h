/*
 * The providers' clients, and the state of one change of a challenge's record.
 *
 * This header is private to agent/dns.
 */
#pragma once

#include <string.h>

#include "agent/dns/message.h"
#include "agent/dns/record.h"
#include "base/str.h"

#define CLOUDFLARE_TTL_S 60 /* the least that all plans allow */

/* A series of requests to one provider. */
struct dns_client {
	const struct dns_credentials *credentials;
	struct registry *registry;
	struct cancel *cancel;
	size_t response_max;   /* bytes of an HTTP response */
	uint32_t requests;     /* sent so far */
	int64_t retry_after_s; /* set at the provider's rate limit */
};

/*
 * Returns the JSON of a successful response, or NULL. `body` may be NULL. The error is -EPROTO if
 * the provider objects to this request, and -EAGAIN at its rate limit.
 */
json_t *provider_call(struct dns_client *c, const char *method, const char *path, char *body,
		      struct err *e);
/* Returns the object's member if it is a string, or "". */
const char *provider_text(const json_t *object, const char *name);
/* Returns the closest zone that contains `*name`, or NULL. Advances `*name` to that zone's. */
json_t *cloudflare_zone_find(struct dns_client *c, const char **name, struct err *e);

struct dns_call {
	struct dns_request request; /* not yet signed */
	struct buf response;
};
#define DNS_CALL_INIT \
	((struct dns_call){{.wire = BUF_INIT(DNS_MESSAGE_MAX)}, BUF_INIT(DNS_MESSAGE_MAX)})

/* Sends the requests to the credentials' server, many at once, and stores the responses. */
int dns_exchange_all(struct dns_client *c, struct dns_call *calls, size_t n, struct err *e);
/* Does the same for unsigned queries to one of a zone's name servers. */
int dns_lookup_all(const char *server, struct dns_call *calls, size_t n, struct cancel *cancel,
		   struct err *e);
/* Checks the signature and the code of a response. Returns 0 or -EPROTO. */
int dns_call_check(const struct dns_client *c, const struct dns_call *call, struct err *e);
void dns_call_done(struct dns_call *call);

struct record_change {
	const struct dns_change *change;
	const struct dns_credentials *credentials;
	char *name; /* of the record, after all aliases */
	struct registry *registry;
	struct cancel *cancel;
};

/*
 * Sends the request, and checks the response, which it appends to the empty `ret`. `server` is a
 * name server, the credentials' `server`, or NULL for the host's resolvers.
 */
int dns_exchange(const struct record_change *c, const char *server, struct dns_request *request,
		 struct buf *ret, struct err *e);
/* Queries `server`, and appends the answers. Returns 1 if it is authoritative, 0 or -errno. */
int dns_query(const struct record_change *c, const char *server, const char *name,
	      enum dns_type type, struct strs *ret, struct err *e);
/* Returns the zone that contains the record, and appends its name servers, or returns NULL. */
const char *dns_zone_find(const struct record_change *c, struct strs *servers, struct err *e);
/* Returns 1 if `name` does not exist and has its address from a wildcard, 0 or -errno. */
int wildcard_covers(const struct record_change *c, const char *server, const char *name,
		    struct err *e);
/* Returns whether the answer to a CNAME query is a placeholder, as rfc2136.c defines it. */
bool is_placeholder(const struct strs *targets);
bool is_placeholder_target(const char *name);

int rfc2136_apply(const struct record_change *c, struct err *e);
int cloudflare_apply(const struct record_change *c, struct err *e);
int acme_dns_apply(const struct record_change *c, struct err *e);
