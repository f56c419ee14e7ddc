/*
 * Registry credentials.
 *
 * They are stored where the docker CLI stores them: in config.json under ~/.docker or
 * $DOCKER_CONFIG, or in the credential helper that this file names. The rest of the file is
 * preserved.
 */
#pragma once

#include "base/err.h"
#include "base/table/table.h"
#include "cli/cli.h"

struct credentials {
	char *username;
	char *password;
	char *identity_token; /* used instead of the password */
	char *registry_token;
};
/* Wipes and frees the strings. */
void credentials_done(struct credentials *c);

/* Gets the credentials for `server` ("host:port" or HUB_SERVER). Missing fields are NULL. */
int credentials_get(const struct cli *c, const char *server, struct credentials *ret,
		    struct err *e);
/*
 * Stores credentials. If they went unencrypted into config.json, `*ret_file` is its path, which the
 * caller frees. If a helper took them, it is NULL.
 */
int credentials_put(const struct cli *c, const char *server, const struct credentials *what,
		    char **ret_file, struct err *e);
/* Removes credentials. Returns 1 if there were any, 0 if not, or -errno. */
int credentials_remove(const struct cli *c, const char *server, struct err *e);
/*
 * Adds to `ret` the proxy variables, in upper and lower case, that "proxies" in config.json has for
 * this daemon's address, or else for "default".
 */
int credentials_proxies(struct cli *c, struct strmap *ret, struct err *e);

/*
 * Returns the "X-Registry-Auth: ..." header for `server`, or NULL if there are no credentials.
 * Unreadable credentials only cause a warning, because many images are public. Free the result with
 * mem_burn().
 */
char *credentials_header(const struct cli *c, const char *server);
/* Attaches the credentials for the image's registry to the next call_send(). */
void credentials_attach(struct cli *c, const char *image);
