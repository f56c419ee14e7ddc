/*
 * The vault: the secrets and configs that this node's tasks use.
 *
 * They are kept in locked memory, never on disk, and are wiped when their last task ends. The
 * worker fills the vault, and task files are built from it. Use it only on the event loop.
 */
#pragma once

#include "model/wire/session.h"

struct vault;

struct vault_item {
	bool templated;
	const void *data; /* owned by the vault; allocated with secret_new() */
	size_t n;
};

struct vault *vault_new(void);
/* Wipes and frees the vault. Accepts NULL. */
void vault_free(struct vault *v);
/* Stores a copy. An existing entry is kept, because a secret's data is immutable. */
void vault_put(struct vault *v, const struct session_secret *s);
/* Returns the item, or NULL if it has not arrived. It is valid until the vault changes. */
const struct vault_item *vault_get(const struct vault *v, const char *id);
/* Wipes the items for which `used` returns false. */
void vault_retain(struct vault *v, bool (*used)(void *arg, const char *id), void *arg);
