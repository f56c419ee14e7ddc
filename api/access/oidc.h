/*
 * Authentication with OIDC identity tokens.
 *
 * An identity token is valid only on a route with API_IDENTITY, whose variable names a rule. It is
 * in the Authorization header, so that no body is read before it has been verified.
 */
#pragma once

#include "api/access/auth_impl.h"

/* These two return what `authenticate` in gate.h does. They need a manager. */

/* Starts the authentication of a request. */
int oidc_authenticate(struct api_auth *a, struct api_req *r, struct err *e);
/* Continues it after a read barrier. */
int oidc_decide(struct api_auth *a, struct api_req *r, struct err *e);

/* Counts a request without credentials against the rate of its address. Returns 0 or -EUSERS. */
int oidc_source_admit(struct api_auth *a, const struct api_req *r, struct err *e);
/* Returns the request's bearer token, or "". */
const char *oidc_bearer(const struct api_req *r);
/* Returns a number for the client's IPv4 address or IPv6 /64 prefix. */
uint64_t oidc_source_key(const struct api_req *r);
/*
 * Identifies the caller, and admits its connection for this one request, within the share of the
 * rule's tokens. Takes `identity`. Returns 0 or -EMFILE.
 */
int oidc_admit(struct api_req *r, const struct oidc_rule *rule, char *identity, struct err *e);

/* Collects expired tokens and unused keys when that is due. Call it about once a second. */
void oidc_tick(struct api_auth *a);
/* Refuses the waiting requests and frees all state. Call it before the manager stops. */
void oidc_stop(struct api_auth *a);
