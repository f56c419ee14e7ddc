/*
 * Choosing the daemon.
 *
 * An endpoint is a daemon's address with the TLS settings and headers for it. It comes from the
 * global flags and the environment, or from a context of the docker CLI. The order is Docker's:
 * --context, --host, SHOAL_HOST, DOCKER_HOST, DOCKER_CONTEXT, currentContext, the default socket.
 *
 * The exception is currentContext, which Docker Desktop and rootless Docker set without asking and
 * for another engine. It applies only if it is remote and this host runs no shoald of its own.
 */
#pragma once

#include "base/crypt/client_tls.h"
#include "cli/cli.h"

#define CLI_HOST_DEFAULT "unix:///run/shoal/shoal.sock"
#define CONTEXT_DEFAULT "default" /* the name for the endpoint that no context defines */

struct cli_endpoint {
	char *context; /* NULL if no context defines it */
	char *url;
	bool tls; /* used only for a TCP address */
	struct client_tls_config files;
	char *headers; /* secret lines that end in CRLF, or NULL */
};

/* Returns the endpoint that the user has selected, choosing it on first use. `c` owns it. */
int cli_endpoint_get(struct cli *c, const struct cli_endpoint **ret, struct err *e);
/* Gets the endpoint for `url` with the TLS settings of the flags and the environment. */
int cli_endpoint_of_flags(const struct cli *c, const char *url, struct cli_endpoint *ret,
			  struct err *e);
/* Returns the address that applies if no context does. */
const char *cli_default_url(const struct cli *c);
/* Returns the name of the selected context, which may not exist. The caller frees it. */
char *cli_context_name(const struct cli *c);
bool cli_endpoint_is_tcp(const struct cli_endpoint *p);
/* Creates a client for the endpoint, without connecting. */
int cli_endpoint_client(const struct cli_endpoint *p, struct http_client **ret, struct err *e);
void cli_endpoint_done(struct cli_endpoint *p);
