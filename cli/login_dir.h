/*
 * Where `shoal login --sso` keeps the credentials for one daemon.
 *
 * The directory is in the docker CLI's configuration directory, and is named after the daemon's
 * address. Besides the token, it has the files that DOCKER_CERT_PATH expects.
 */
#pragma once

#include "cli/endpoint.h"

#define LOGIN_TOKEN_FILE "token"

/* Returns the directory's path, which the caller frees. */
char *login_dir(const struct cli *c, const struct cli_endpoint *to);
/* Returns whether the endpoint has a client certificate that is not the stored one. */
bool login_cert_differs(const struct cli *c, const struct cli_endpoint *to);
/*
 * Appends the stored token. Returns 0, -ENOENT if there is none, or another -errno. Two swarms can
 * have the same address, so a token counts only with the CA that the sign-in has trusted.
 */
int login_token_read(const struct cli *c, const struct cli_endpoint *to, struct buf *ret);
/* Returns whether the endpoint's headers have the stored token. */
bool login_is_sent(const struct cli *c, const struct cli_endpoint *to);
