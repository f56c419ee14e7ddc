/*
 * Registries of images: what the daemon keeps of them between requests. Tokens live here, and so
 * does the knowledge of who speaks plain HTTP. Made for threads that may wait; several may use one
 * registry at once. Called by the agent, which gives it its settings.
 */
#pragma once

#include "runtime/registry/cancel.h"
#include "runtime/registry/settings.h"

struct registry;

struct registry *registry_new(void);
void registry_free(struct registry *r);
/* From the next request on. */
void registry_set(struct registry *r, const struct registry_settings *settings);
/* A copy, with all that was not set filled in. */
void registry_settings_get(struct registry *r, struct registry_settings *ret);

/* How a user is known to a registry: what X-Registry-Auth and POST /auth have. */
struct registry_login {
	char *username;
	char *password;
	char *server;
	char *identity_token; /* for tokens, in place of a password */
	char *registry_token; /* a token as it is */
};
extern const struct table registry_login_table; /* for reading JSON */
/*
 * Reads X-Registry-Auth: base64 of JSON, in either alphabet. -EINVAL for what is none; `ret` is
 * empty then, and for a header that is missing.
 */
int registry_login_read(const char *header, struct registry_login *ret, struct err *e);
/* Overwrites what is secret. */
void registry_login_done(struct registry_login *creds);

/*
 * Tries a login, as `docker login` does. `ret_identity` gets an identity token, if the registry
 * gives one. -EACCES when it is refused.
 */
int registry_check_login(struct registry *r, const struct registry_login *creds,
			 struct cancel *cancel, char **ret_identity, struct err *e);
