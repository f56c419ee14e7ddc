/*
 * What people bring along in dockerd's daemon.json: a setting that asks for what Shoal does anyway
 * is taken, any other is refused with what to do instead. Called by daemon_options.c for keys that
 * are not Shoal's own.
 */
#pragma once

#include <jansson.h>

#include "base/err.h"

struct docker_setting {
	const char *key;
	const char *same[4]; /* the accepted values as JSON; "" accepts any value */
	const char *instead; /* what to do instead of using another value, or NULL */
};
/* Ends with a row whose key is NULL. */
extern const struct docker_setting daemon_docker_settings[];

/* 0: nothing is to be done for it. -EINVAL: it asks for more. -ENOENT: dockerd has no such key. */
int daemon_docker_setting(const char *key, const json_t *value, struct err *e);
/* Rewrites "default-address-pools" and "default-network-opts" as lists of what their flags take. */
void daemon_docker_as_flags(json_t *root);
