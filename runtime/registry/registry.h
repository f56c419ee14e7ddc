/*
 * The registry client's shared state.
 *
 * One struct registry serves all registries. It holds the settings, caches tokens and remembers
 * which registries use HTTPS. The agent creates it, and several threads may use it at once.
 */
#pragma once

#include "base/cancel.h"
#include "runtime/registry/policy/settings.h"

struct registry;

struct registry *registry_new(void);
void registry_free(struct registry *r);
/* Copies the settings. Pulls and pushes that are running may still use the old ones. */
void registry_set(struct registry *r, const struct registry_settings *settings);
/* Copies the settings, with defaults filled in, to `ret`. Free it with table_done(). */
void registry_settings_get(struct registry *r, struct registry_settings *ret);

/* A user's credentials, as sent in X-Registry-Auth and to POST /auth. */
struct registry_login {
	char *username;
	char *password;
	char *server;
	char *identity_token; /* an OAuth2 refresh token, used instead of a password */
	char *registry_token; /* a bearer token, sent unchanged */
	char *user_agent;     /* see registry_login_set_client() */
};
extern const struct table registry_login_table; /* for parsing JSON */
/*
 * Parses an X-Registry-Auth header: JSON in standard or URL-safe base64. Returns -EINVAL if it is
 * malformed. `ret` is empty in that case, and if `header` is NULL.
 */
int registry_login_read(const char *header, struct registry_login *ret, struct err *e);
/* Makes the requests name the API client, whose User-Agent is `agent`. That may be NULL. */
void registry_login_set_client(struct registry_login *creds, const char *agent);
/* Wipes the secrets and frees the members. */
void registry_login_done(struct registry_login *creds);

/*
 * Verifies credentials, as `docker login` does. `*ret_identity` is set to the identity token, which
 * the caller frees, or to NULL if the registry issues none. Returns -EACCES if the registry rejects
 * the credentials.
 */
int registry_check_login(struct registry *r, const struct registry_login *creds,
			 struct cancel *cancel, char **ret_identity, struct err *e);
