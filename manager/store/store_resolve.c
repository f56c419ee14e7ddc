/*
 * Resolving a user-supplied ID, name or ID prefix to an object.
 */
#include "base/mem.h"
#include "manager/store/store_index.h"

#include <errno.h>
#include <string.h>

/* Counts the objects whose ID starts with `prefix`, up to 2. Sets *ret to the last match. */
static size_t resolve_find_prefix(const struct store *view, enum object_kind kind,
				  const char *prefix, const struct object **ret)
{
	size_t n = 0, len = strlen(prefix);
	const struct object *o;
	struct store_walk w;

	store_walk_kind_after(&w, view, kind, prefix);
	while (n < 2 && (o = store_walk_next(&w)) && strncmp(o->id, prefix, len) == 0) {
		*ret = o;
		n++;
	}
	return n;
}

const struct node *store_node_by_hostname(const struct store *s, const char *name,
					  const struct node *other)
{
	const struct node *n;
	struct store_search w;

	store_search_start(&w, s, store_range_text(KIND_NODE, INDEX_NAME, name));
	while ((n = store_search_next(&w)))
		if (n != other && strcmp(str_or_empty(n->description.hostname), name) == 0)
			return n;
	return NULL;
}

/* Sets *ret to the node with this hostname, or to NULL. Returns -EINVAL if there are several. */
static int hostname_resolve(const struct store *view, const char *name, const struct object **ret,
			    struct err *e)
{
	const struct node *first = store_node_by_hostname(view, name, NULL);
	const struct node *second = first ? store_node_by_hostname(view, name, first) : NULL;

	*ret = first ? &first->o : NULL;
	if (!second)
		return 0;
	return err_set(e, -EINVAL,
		       "node %s is ambiguous: it is the hostname of %s at %s and of %s at %s; use "
		       "the node's ID",
		       name, first->o.id, str_or_empty(first->status.addr), second->o.id,
		       str_or_empty(second->status.addr));
}

int store_resolve(const struct store *view, enum object_kind kind, const char *ref,
		  const struct object **ret, struct err *e)
{
	size_t n = 1;

	if (!str_is_set(ref))
		return err_set(e, -EINVAL, "a %s name or ID is required", object_kind_name(kind));
	*ret = store_get(view, kind, ref);
	if (!*ret)
		*ret = store_named(view, kind, ref);
	if (!*ret && kind == KIND_NODE && hostname_resolve(view, ref, ret, e) < 0)
		return -EINVAL;
	/* The name of a removed token, such as "ci", must not revoke or certify another one. */
	if (!*ret && kind != KIND_TOKEN && kind != KIND_OIDC_RULE)
		n = resolve_find_prefix(view, kind, ref, ret);
	if (n > 1)
		return err_set(e, -EINVAL, "%s %s is ambiguous: use a longer ID prefix",
			       object_kind_name(kind), ref);
	return *ret ? 0 : err_set(e, -ENOENT, "%s %s not found", object_kind_name(kind), ref);
}

const struct network *store_ingress(const struct store *s)
{
	struct store_search w;

	store_search_start(&w, s, store_range_all(KIND_NETWORK, INDEX_INGRESS));
	return store_search_next(&w);
}
