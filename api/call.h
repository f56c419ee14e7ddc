/*
 * The interface between route matching (router.c) and the life of a request (call.c).
 */
#pragma once

#include "api/gate.h"

#define CALL_VERSION_MAX 16

/* The router's hooks; see gate.h. */
struct call_hooks {
	struct api_authenticator auth;
	const char *(*node)(void *arg);
	void *node_arg;
	void (*responded)(void *arg, const struct api_outcome *o);
	void *responded_arg;
	api_measured_fn measured;
	void *measured_arg;
};

/* What a request's method and path refer to. */
struct call_target {
	const struct api_route_name *name; /* NULL if no route matches */
	const struct api_route *route;     /* NULL if it has no handler */
	void *ctx;
	const char *var; /* the value of the pattern's variable, or NULL; not terminated */
	size_t var_len;
	char version[CALL_VERSION_MAX]; /* from the path's prefix, or "" */
};

/* Authenticates and authorises the request, reads its body and calls its handler. */
void call_start(struct http_req *req, const struct call_hooks *hooks, const struct call_target *t);
/* Sets the message that the observer gets with the response. It is borrowed until then. */
void call_explain(struct api_req *r, const char *message);
/* Responds as to a client without credentials. Only the observer learns `e`. */
void call_unauthorized(struct api_req *r, const struct err *e);
/* Adds the header Warning to the response, unless it has this one. `text` may be empty. */
void call_warn(struct api_req *r, const char *text);
/* Returns the texts of those headers. */
const struct strs *call_warnings(const struct api_req *r);
