/*
 * What the threads of one operation share. This header is private to request.c and attempt.c.
 */
#pragma once

#include <pthread.h>

#include "runtime/registry/request.h"

/* Once the endpoints are listed, only their states and the reference count change. */
struct operation {
	atomic_uint references;
	struct registry *registry;
	struct registry_settings settings; /* a copy from the time it began */
	pthread_mutex_t listing;
	struct endpoints endpoints; /* empty before the first request */
	struct registry_login creds;
	char *domain, *path;
	bool push;
};

/* One attempt of a request at one endpoint. */
struct attempt {
	struct repository *repo;
	struct registry_conn *conn;
	struct endpoint *endpoint;
	const char *base; /* the endpoint's, for HTTPS or HTTP */
	const char *what; /* as for repository_request() */
	const struct exchange *x;
};

/*
 * Authenticates, follows redirects and records what it learns in the endpoint. Returns as
 * repository_request() does. `e` must not be NULL.
 */
int attempt_run(const struct attempt *a, struct response *ret, struct err *e);
