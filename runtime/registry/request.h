/*
 * Requests to one repository on behalf of one user.
 *
 * This layer adds mirrors, authentication, redirects and retries to exchange.h. It is private to
 * runtime/registry.
 */
#pragma once

#include "runtime/registry/exchange.h"
#include "runtime/registry/registry.h"

struct repository {
	struct registry *registry;
	struct registry_settings settings; /* a copy from the time it was opened */
	struct registry_endpoints endpoints;
	char *domain;
	char *path;                         /* NULL for requests to the registry itself */
	const struct registry_login *creds; /* or NULL */
	bool push;
	const char *from;    /* the source repository during a blob mount, or NULL */
	char **ret_identity; /* for `docker login`: receives the identity token, if any */
};

/* Prepares requests to the repository of `ref`. `creds` is borrowed and may be NULL. */
void repository_open(struct repository *repo, struct registry *r, const struct image_ref *ref,
		     const struct registry_login *creds, bool push);
void repository_close(struct repository *repo);
/* Creates a connection for one thread. Free it before closing the repository. */
struct registry_conn *repository_conn(struct repository *repo, struct cancel *cancel);

/*
 * Requests the path `what` (such as "manifests/latest") in the repository, or x->url if `what` is
 * NULL. Ignores x->authorization, x->certs and x->unverified, and sets them itself.
 *
 * Returns 0 for a response with a status below 300; free it with response_done(). Errors: -ENOENT,
 * -EACCES, -EDQUOT (rate limited), -EREMOTEIO (server error), or one from registry_conn_exchange().
 * After an error, `ret` has nothing to free, but `ret->status` is the registry's HTTP status (0 if
 * it sent none) and `ret->code` its error code (or "").
 * A broken transfer that uses x->take or x->sends is not retried, because only the caller knows
 * where to resume.
 */
int repository_request(struct repository *repo, struct registry_conn *conn, const char *what,
		       const struct exchange *x, struct response *ret, struct err *e);
/* Returns whether the error may be transient. */
bool request_is_retryable(int code);
/* Appends a remedy to an error message that lacks one. Returns `code`. */
int request_advise(int code, struct err *e);
