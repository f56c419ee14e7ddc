/*
 * What the handlers in tokens.c, people.c and certificates.c share.
 */
#pragma once

#include "api/cluster/swarm.h"
#include "base/crypt/x509.h"

struct token_time {
	int64_t ns;
	struct clock_mark clock;
};
/* Returns the cluster time on the leader, and this host's time on a follower. */
struct token_time tokens_now(struct manager *m);
/* Returns the token that the request's path names. Otherwise responds, and returns NULL. */
const struct access_token *tokens_resolve(struct api_req *r, struct manager *m);

/* Adds the member Unconfirmed to the JSON of the token or rule with which `json` ends, if so. */
void unconfirmed_member_add(struct buf *json, const struct store *s, const struct object *o);

/* The handlers in people.c. */
void people_list_ready(struct api_req *r, struct manager *m);
void person_remove_handler(struct api_req *r);
void person_readmit_handler(struct api_req *r);

/* The handlers in certificates.c. */
void token_certificate_handler(struct api_req *r);
void access_ca_handler(struct api_req *r);
void access_ca_rotate_handler(struct api_req *r);

/*
 * Reads the body as api_req_read() does, but rejects unknown members, because a misspelled "Stacks"
 * or "ExpiresIn" would widen a token. It sets r->err.
 */
int tokens_body_read(struct api_req *r, const struct table *t, void *ret);
/* Returns the API CA. If there is none, it returns NULL, creates one and then calls `again`. */
const struct api_ca *access_ca_need(struct api_req *r, struct manager *m,
				    void (*again)(struct api_req *r, struct manager *m));

/* The next two need the API CA. */

/* Appends the token's certificate in PEM. */
int token_certificate_issue(struct manager *m, const struct access_token *t, const struct csr *csr,
			    struct buf *ret, struct err *e);
/* Returns the PEM certificates that verify this server. */
const char *access_server_roots(const struct api_req *r, struct manager *m);

void oidc_routes_add(struct api_router *r, struct api_swarm *swarm);
