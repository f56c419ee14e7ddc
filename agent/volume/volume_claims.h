/*
 * Claims that keep volume removal from racing with container creation.
 *
 * Both happen on the thread pool, so each claims the volume first. engine_volume_users() covers the
 * containers that already exist. All functions are thread-safe.
 */
#pragma once

#include "base/err.h"
#include "base/table/table.h"

struct volume_claims;
struct volume_claims *volume_claims_new(void);
void volume_claims_free(struct volume_claims *c);

/* Claims the volume for the new container `id`. Returns -EBUSY if it is being removed. */
int volume_claims_use(struct volume_claims *c, const char *volume, const char *id, struct err *e);
/* Releases the container's claims, once its creation has succeeded or failed. */
void volume_claims_left(struct volume_claims *c, const char *id);
/* Returns whether new containers claim the volume. Appends their IDs to `ret` unless it is NULL. */
bool volume_claims_users(struct volume_claims *c, const char *volume, struct strs *ret);
/* Claims the volume for removal. Returns false if it is already claimed for any purpose. */
bool volume_claims_remove(struct volume_claims *c, const char *volume);
/* Releases the removal claim, whether or not the removal succeeded. */
void volume_claims_removed(struct volume_claims *c, const char *volume);
