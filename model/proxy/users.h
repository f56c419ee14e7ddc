/*
 * The users of a route with basic authentication (RFC 7617).
 *
 * They come from a secret in the format of htpasswd: NAME:HASH lines, blank lines and comments. The
 * hashes are those of crypt(5) whose cost can be limited: bcrypt, sha256crypt and sha512crypt.
 */
#pragma once

#include "base/table/table.h"

/*
 * Validates the file and, unless `ret` is NULL, copies its "NAME:HASH\n" lines into secret memory.
 * Names consist of [A-Za-z0-9._@+-], and hashes of [A-Za-z0-9./$=]. Returns 0 or -EINVAL, with a
 * message that quotes nothing from the file.
 */
int route_users_parse(const struct bytes *file, struct bytes *ret, struct err *e);
/* Returns the time of the parsed users' slowest hash as a multiple of bcrypt cost 8, at least 1. */
unsigned route_users_weight(const struct bytes *users);
