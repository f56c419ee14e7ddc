/*
 * Requests about one repository, as one user may make them: over mirrors, with tokens, along
 * redirects, and again where that may help. Used inside runtime/registry only.
 */
#pragma once

#include "runtime/registry/exchange.h"
#include "runtime/registry/registry.h"

struct repository {
	struct registry *registry;
	struct registry_settings settings; /* as they were when it was opened */
	struct registry_endpoints endpoints;
	char *domain;
	char *path;                         /* NULL: the registry itself */
	const struct registry_login *creds; /* or NULL */
	bool push;
	const char *from;    /* another one, of which a blob is to be had as well; or NULL */
	char **ret_identity; /* for a login: gets the identity token, if there is one */
};

void repository_open(struct repository *repo, struct registry *r, const struct image_ref *ref,
		     const struct registry_login *creds, bool push);
void repository_close(struct repository *repo);
/* A line to it, for one thread. */
struct registry_conn *repository_conn(struct repository *repo, struct cancel *cancel);

/*
 * Asks for `what` ("manifests/latest") below the repository, or for the address x->url when `what`
 * is NULL; x->url, authorization, certs and unverified are set here. 0 with an answer of a status
 * below 300, or the reason: -ENOENT, -EACCES, -EDQUOT (too many requests), -EREMOTEIO (the registry
 * has failed), or one of registry_conn_exchange(). An exchange that breaks off within the body is
 * not repeated when x->take has seen a part of it.
 */
int repository_request(struct repository *repo, struct registry_conn *conn, const char *what,
		       const struct exchange *x, struct response *ret, struct err *e);
/* Whether another try of a request may end better than this one. */
bool request_is_retryable(int code);
/* Adds to an error what can be done about it, where its own words do not say so. Returns `code`. */
int request_advise(int code, struct err *e);
