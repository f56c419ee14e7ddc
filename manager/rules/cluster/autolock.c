/*
 * Copying the swarm's unlock key. See autolock.h.
 */
#include "manager/rules/cluster/autolock.h"

#include "base/crypt/secret_memory.h"

void autolock_key_copy(const struct cluster *c, struct bytes *ret_key, uint64_t *ret_version)
{
	const struct bytes *key = &c->unlock_key;

	*ret_key = (struct bytes){key->n ? secret_copy(key->p, key->n) : NULL, key->n};
	*ret_version = c->o.version.index;
}
