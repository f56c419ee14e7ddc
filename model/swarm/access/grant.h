/*
 * Grants: the named exceptions of a token that is limited to stacks.
 *
 * A grant is "NAME" or "NAME=VALUE", such as "exec", "publish=8000-8100" or "network=proxy".
 * docs/reference/permissions.md says what each one permits.
 */
#pragma once

#include "model/swarm/access/access.h"

/* The label that names an object's stack. */
#define LABEL_STACK "com.docker.stack.namespace"

/* Tokens store grants as text, so these numbers may change. */
enum grant {
	GRANT_ALIAS,
	GRANT_BIND,
	GRANT_BIND_RO,
	GRANT_CAPABILITY,
	GRANT_CONFIG,
	GRANT_DEVICE,
	GRANT_EXEC,
	GRANT_HOST,
	GRANT_IMAGE,
	GRANT_LOG_DRIVER,
	GRANT_NETWORK,
	GRANT_PRIVILEGED,
	GRANT_PUBLISH,
	GRANT_RESOURCE,
	GRANT_SECRET,
	GRANT_SUBNET,
	GRANT_SYSCTL,
	GRANT_ULIMIT,
	GRANT_UNCONFINED,
	GRANT_VOLUME,
	GRANT_VOLUME_DRIVER,
	GRANT_MAX
};

/* Validates a token's stacks and grants against its role. Returns 0 or -EINVAL. */
int grants_check(const struct access_token_spec *spec, struct err *e);

/* Validates one grant for a token with this role. Returns 0 or -EINVAL. */
int grant_check(const char *text, enum access_role role, struct err *e);

/* Validates a stack pattern: a stack's name, or the start of names followed by "*". */
int stack_pattern_check(const char *pattern, struct err *e);
/* Returns whether the pattern matches `stack`, which may be NULL. "*" matches only valid names. */
bool stack_pattern_matches(const char *pattern, const char *stack);
/* Returns whether any of the patterns matches. */
bool stack_patterns_match(const struct strs *patterns, const char *stack);

/* Returns the grant's name, such as "bind-ro". */
const char *grant_name(enum grant g);
/* Returns whether the token has any grant of this kind. */
bool grants_have(const struct access_token_spec *spec, enum grant g);
/* Returns whether a grant of this kind covers `value`, which is NULL for a kind without values. */
bool grants_cover(const struct access_token_spec *spec, enum grant g, const char *value);

/* Returns whether a host= grant covers "HOST/PATH" and names that very host. */
bool grants_name_host(const struct access_token_spec *spec, const char *claim);

/* Returns whether the grant, such as "bind-ro=/", lets its holder become root on the nodes. */
bool grant_gives_root(const char *text);
/* Returns whether an image= grant covers any repository of the registry, such as "docker.io". */
bool grants_cover_registry(const struct access_token_spec *spec, const char *registry);

/*
 * Returns the full name of an image's repository, such as "docker.io/library/nginx", or NULL if
 * `image` is malformed or could be an image ID. The caller frees it.
 */
char *grant_image_repository(const char *image);
