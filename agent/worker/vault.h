/*
 * The secrets and configs that this node's tasks use. They are in locked memory, never on disk, and
 * are wiped with the last task that uses them. The worker fills the vault, and a task's files are
 * made from it. On the loop thread alone.
 */
#pragma once

#include "model/wire/session.h"

struct vault;

struct vault_item {
	bool templated;
	const void *data; /* secret_new(); the vault's */
	size_t n;
};

struct vault *vault_new(void);
/* NULL is allowed. */
void vault_free(struct vault *v);
/* Copies it. A secret that is there already stays as it is, since its bytes never change. */
void vault_put(struct vault *v, const struct session_secret *s);
/* NULL if it has not come yet. Valid until the vault changes. */
const struct vault_item *vault_get(const struct vault *v, const char *id);
/* Wipes those for which `used` is false. */
void vault_retain(struct vault *v, bool (*used)(void *arg, const char *id), void *arg);
