/*
 * Marks and checks the tokens and OIDC rules of a restored state. See restored.h.
 */
#include "manager/access/restored.h"

#include "base/mem.h"
#include "model/swarm/cluster.h"
#include "model/value/features.h"

static const enum object_kind restored_kinds[] = {KIND_TOKEN, KIND_OIDC_RULE};

void restored_access_suspend(const struct store *s, struct cluster *cluster, struct changes *out)
{
	const struct object *old;
	struct store_walk w;

	for (size_t i = 0; i < ARRAY_LEN(restored_kinds); i++)
		for (store_walk_kind(&w, s, restored_kinds[i]); (old = store_walk_next(&w));) {
			struct object *marked = object_clone(old);

			if (old->kind == KIND_TOKEN)
				((struct access_token *)marked)->restored = true;
			else
				((struct oidc_rule *)marked)->restored = true;
			changes_update(out, old, marked, old->updated);
			cluster->tokens_unconfirmed = true;
		}
	if (cluster->tokens_unconfirmed) /* an older manager would accept the tokens */
		cluster->feature_level = MAX_OF(cluster->feature_level, FEATURE_SAFE_ACCESS);
}

bool restored_is_unconfirmed(const struct store *s, const struct object *o)
{
	bool restored = o->kind == KIND_TOKEN ? ((const struct access_token *)o)->restored
					      : ((const struct oidc_rule *)o)->restored;

	return restored && store_cluster(s)->tokens_unconfirmed;
}

int restored_check(const struct store *s, const struct object *o, struct err *e)
{
	if (!restored_is_unconfirmed(s, o))
		return 0;
	return err_set(
		e, -EACCES,
		"%s %s was restored from a backup, and may have been revoked since; an admin "
		"must run `shoal token confirm` on a manager",
		object_kind_name(o->kind), object_name(o));
}

size_t restored_count(const struct store *s)
{
	const struct cluster *cluster = store_cluster(s);
	const struct object *o;
	struct store_walk w;
	size_t n = 0;

	for (size_t i = 0; cluster && cluster->tokens_unconfirmed && i < ARRAY_LEN(restored_kinds);
	     i++)
		for (store_walk_kind(&w, s, restored_kinds[i]); (o = store_walk_next(&w));)
			n += restored_is_unconfirmed(s, o);
	return n;
}
