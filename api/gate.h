/*
 * The router's hooks for access control and auditing.
 *
 * The router identifies the caller of each request before it does anything else. The transport
 * decides for Unix sockets and plain TCP. For TLS it asks the authenticator, and without one it
 * refuses the request. The observer learns how each request was answered.
 */
#pragma once

#include "api/router.h"

struct api_authenticator {
	/*
	 * Identifies the client of a TLS request, and calls api_req_identify() on success. Returns
	 * 0, -EKEYREJECTED for a 401, -EXDEV for the 403 to a cross-site request, -EUSERS for a
	 * 429, -ENOKEY for the 403 to an unconfirmed token, or another error for a 503. Only with
	 * -ENOKEY does the client see the message in `e`. If it returns 1, it calls
	 * api_req_authenticated() later, and may use api_req_own() until then.
	 */
	int (*authenticate)(void *arg, struct api_req *r, struct err *e);
	/*
	 * Checks that the caller is still authorised, immediately before the handler runs. The body
	 * may have taken minutes to arrive. Returns 0, or an error as `authenticate` does.
	 */
	int (*confirm)(void *arg, struct api_req *r, struct err *e);
	void *arg;
};

/* Sets the authenticator, or removes it if `a` is NULL. */
void api_router_authenticator(struct api_router *r, const struct api_authenticator *a);
/* Returns the authenticator's `arg`, or NULL if the request's router has none. */
void *api_req_authenticator(const struct api_req *r);
/* Sets the request's caller. It copies `name` and references `token`, which may be NULL. */
void api_req_identify(struct api_req *r, enum caller_kind kind, const char *name,
		      const struct access_token *token);
/* Sets a caller with an identity token, and r->subject_id to the rule's ID. Takes `identity`. */
void api_req_identify_job(struct api_req *r, const struct oidc_rule *rule, char *identity);
/* Continues a request whose `authenticate` returned 1. `r` may be freed when this returns. */
void api_req_authenticated(struct api_req *r, int rc, const struct err *e);

/* Sets the source of api_req.caller.node. `node` returns NULL outside a swarm. */
void api_router_node(struct api_router *r, const char *(*node)(void *arg), void *arg);

/* How a request was answered. All members are valid only during the observer's call. */
struct api_outcome {
	/* Has the caller and `recorded`. Its `name` is NULL if no route matches. */
	const struct api_req *req;
	const char *subject; /* req->subject, else req->vars[0], else NULL */
	int status;          /* 101 for a hijack */
	/*
	 * The error message, or NULL. If authentication failed, this is the real reason, which the
	 * client does not get. Tokens are redacted here and in `subject`.
	 */
	const char *message;
};

/* Calls `responded` once for each request, when its response starts. NULL removes the observer. */
void api_router_observe(struct api_router *r,
			void (*responded)(void *arg, const struct api_outcome *o), void *arg);
/* Returns the observer's `arg`, or NULL if the request's router has none. */
void *api_req_observer(const struct api_req *r);

/*
 * Calls `measured` once for each request, with the time until its response starts. `route` is NULL
 * if none matches. NULL removes the callback.
 */
typedef void (*api_measured_fn)(void *arg, const struct api_route_name *route, int status,
				int64_t ns);
void api_router_measure(struct api_router *r, api_measured_fn measured, void *arg);
