/*
 * Compatibility with dockerd's daemon.json.
 *
 * Users bring files with keys that Shoal does not have. Such a key is accepted if its value matches
 * what Shoal does anyway. Any other value is refused, with advice where there is an alternative.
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

/*
 * Validates a key that is not one of Shoal's settings. Returns 0 if it can be ignored, -EINVAL if
 * Shoal does not support the value, or -ENOENT, without setting `e`, if the key is unknown.
 */
int daemon_docker_setting(const char *key, const json_t *value, struct err *e);
/*
 * Converts "default-address-pools" and "default-network-opts" in place from dockerd's objects to
 * lists of strings in the syntax of their flags.
 */
void daemon_docker_as_flags(json_t *root);
