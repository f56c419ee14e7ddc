/*
 * The lookup of API tokens, which the API's handlers share with the leader.
 */
#pragma once

#include "manager/store/store.h"

/*
 * Finds a token by its full ID or its name. Returns 0 or -ENOENT. Prefixes of IDs do not count:
 * the name of a removed token, such as "ci", could otherwise revoke or certify an unrelated one.
 */
int control_token_find(const struct store *s, const char *ref, const struct object **ret,
		       struct err *e);
