/*
 * The merge rules of the Compose Specification. See merge.h.
 */
#include "model/compose/merge.h"

#include <string.h>

#include "base/limits/compose.h"
#include "base/mem.h"

/* Like compose_put(), but the values of a repeated key become a list. */
static void pair_append(struct compose_node *map, const char *key, struct compose_node *value)
{
	struct compose_node *old = compose_get(map, key);

	if (!old) {
		compose_put(map, key, value);
		return;
	}
	if (old->type == COMPOSE_TEXT) {
		auto_free char *text = TAKE_PTR(old->text);

		compose_add(old, compose_new_text(text, old));
		old->v[0]->quoted = true;
	}
	old->type = COMPOSE_LIST;
	compose_add(old, value);
}

/* Replaces a list of "key<sign>value" by a map. A bare key gets `otherwise`, or else null. */
static int pairs_of(struct compose_node **at, const char *signs, const char *otherwise,
		    struct err *e)
{
	struct compose_node *list = *at;
	struct compose_node *map;

	if (!list || list->type != COMPOSE_LIST)
		return 0;
	map = compose_new(COMPOSE_MAP, list);
	map->tag = list->tag;
	for (size_t i = 0; i < list->n; i++) {
		const struct compose_node *item = list->v[i];
		const char *sign = item->type == COMPOSE_TEXT ? strpbrk(item->text, signs) : NULL;
		auto_free char *key = NULL;
		struct compose_node *value;

		if (item->type != COMPOSE_TEXT) {
			compose_free(map);
			return compose_err(e, item, "an entry of %s must be a string", list->key);
		}
		key = sign ? xstrndup(item->text, (size_t)(sign - item->text))
			   : xstrdup(item->text);
		value = sign || otherwise ? compose_new_text(sign ? sign + 1 : otherwise, item)
					  : compose_new(COMPOSE_NULL, item);
		value->quoted = sign != NULL;
		if (strcmp(list->key, "extra_hosts") == 0) /* a host can have several addresses */
			pair_append(map, key, value);
		else
			compose_put(map, key, value);
	}
	map->key = TAKE_PTR(list->key);
	compose_free(list);
	*at = map;
	return 0;
}

static struct compose_node **child_at(struct compose_node *map, const char *key)
{
	for (size_t i = 0; map && map->type == COMPOSE_MAP && i < map->n; i++)
		if (strcmp(map->v[i]->key, key) == 0)
			return &map->v[i];
	return NULL;
}

static int pairs_in(struct compose_node *map, const char *key, const char *signs, struct err *e)
{
	struct compose_node **at = child_at(map, key);

	return at ? pairs_of(at, signs, NULL, e) : 0;
}

static void list_of(struct compose_node *map, const char *key)
{
	struct compose_node **at = child_at(map, key);
	struct compose_node *list;

	if (!at || ((*at)->type != COMPOSE_TEXT && (*at)->type != COMPOSE_MAP))
		return;
	list = compose_new(COMPOSE_LIST, *at);
	list->tag = (*at)->tag;
	list->key = TAKE_PTR((*at)->key);
	compose_add(list, *at);
	*at = list;
}

/* Expands `depends_on: [a]` to `depends_on: {a: {condition: service_started}}`. */
static int depends_shape(struct compose_node *service, struct err *e)
{
	struct compose_node *map;

	if (pairs_in(service, "depends_on", "\n", e) < 0)
		return -EINVAL;
	map = compose_get(service, "depends_on");
	for (size_t i = 0; map && map->type == COMPOSE_MAP && i < map->n; i++) {
		struct compose_node *inner;

		if (map->v[i]->type != COMPOSE_NULL)
			continue;
		map->v[i]->type = COMPOSE_MAP;
		inner = compose_new_text("service_started", map->v[i]);
		compose_put(map->v[i], "condition", inner);
	}
	return 0;
}

/*
 * Expands `build: PATH` to `build: {context: PATH}`, and the lists of pairs in it to maps. A
 * malformed list stays as it is, because it is an error only if the service is built.
 */
static void build_shape(struct compose_node *service)
{
	static const char *const maps[] = {"args", "labels", "additional_contexts", "ssh"};
	struct compose_node *build = compose_get(service, "build");
	struct err ignored = ERR_INIT;

	if (build && build->type == COMPOSE_TEXT) {
		auto_free char *context = TAKE_PTR(build->text);

		build->type = COMPOSE_MAP;
		compose_put(build, "context", compose_new_text(context, build));
	}
	for (size_t i = 0; i < ARRAY_LEN(maps); i++)
		(void)pairs_in(build, maps[i], "=", &ignored);
	(void)pairs_in(build, "extra_hosts", "=:", &ignored);
}

int compose_shape(struct compose_node *service, struct err *e)
{
	static const char *const maps[] = {"environment", "labels", "sysctls", "annotations"};
	static const char *const lists[] = {"dns",      "dns_search", "dns_opt", "tmpfs",
					    "env_file", "profiles",   "expose",  "label_file"};

	for (size_t i = 0; i < ARRAY_LEN(maps); i++)
		if (pairs_in(service, maps[i], "=", e) < 0)
			return e->code;
	if (depends_shape(service, e) < 0 || pairs_in(service, "extra_hosts", "=:", e) < 0 ||
	    pairs_in(service, "networks", "\n", e) < 0 ||
	    pairs_in(compose_get(service, "deploy"), "labels", "=", e) < 0)
		return e->code;
	for (size_t i = 0; i < ARRAY_LEN(lists); i++)
		list_of(service, lists[i]);
	build_shape(service);
	return 0;
}

/* Returns the container path of a `volumes` entry, or NULL. The caller frees it. */
static char *compose_volume_target(const struct compose_node *n)
{
	const struct compose_node *target = compose_get(n, "target");
	const char *p;

	if (n->type != COMPOSE_TEXT)
		return target && target->type == COMPOSE_TEXT ? xstrdup(target->text) : NULL;
	p = strchr(n->text, ':');
	p = p ? p + 1 : n->text;
	return xstrndup(p, strcspn(p, ":"));
}

static const char *merge_member(const struct compose_node *map, const char *key,
				const char *otherwise)
{
	const struct compose_node *n = compose_get(map, key);

	return n && n->type == COMPOSE_TEXT ? n->text : otherwise;
}

/* Returns a port's merge key, "address:published:target/protocol", for either syntax. */
static char *port_identity(const struct compose_node *n)
{
	const char *slash, *target, *published;
	size_t whole;

	if (n->type != COMPOSE_TEXT)
		return xasprintf("%s:%s:%s/%s", merge_member(n, "host_ip", ""),
				 merge_member(n, "published", ""), merge_member(n, "target", ""),
				 merge_member(n, "protocol", "tcp"));
	slash = strchr(n->text, '/');
	whole = slash ? (size_t)(slash - n->text) : strlen(n->text);
	target = memrchr(n->text, ':', whole);
	published = target ? memrchr(n->text, ':', (size_t)(target - n->text)) : NULL;
	return xasprintf("%s%.*s/%s",
			 !target      ? "::"
			 : !published ? ":"
				      : "",
			 (int)whole, n->text, slash ? slash + 1 : "tcp");
}

/* Returns the merge key of an entry of `list`, or NULL if entries are compared by value. */
static char *merge_identity(const char *list, const struct compose_node *n)
{
	const struct compose_node *at;

	if (strcmp(list, "volumes") == 0)
		return compose_volume_target(n);
	if (strcmp(list, "ports") == 0)
		return port_identity(n);
	if (strcmp(list, "secrets") != 0 && strcmp(list, "configs") != 0)
		return NULL;
	at = compose_get(n, "target") ? compose_get(n, "target") : compose_get(n, "source");
	at = n->type == COMPOSE_TEXT ? n : at;
	return at && at->type == COMPOSE_TEXT ? xstrdup(at->text) : NULL;
}

static bool same_entry(const char *list, const struct compose_node *a, const struct compose_node *b)
{
	auto_free char *x = merge_identity(list, a);
	auto_free char *y = merge_identity(list, b);

	if (!x || !y)
		return compose_equal(a, b);
	return (strcmp(list, "ports") == 0 ? strcasecmp : strcmp)(x, y) == 0;
}

static int merge_full(struct err *e, const struct compose_node *at, const struct compose_node *base)
{
	if (base->n < LIMIT_COMPOSE_LIST)
		(void)compose_budget_err(e, at);
	else
		(void)compose_err(e, at, "a list or map has more than %u entries after merging",
				  LIMIT_COMPOSE_LIST);
	return -E2BIG;
}

static int list_merge(struct compose_node *base, const struct compose_node *over, size_t *budget,
		      struct err *e)
{
	for (size_t i = 0; i < over->n; i++) {
		struct compose_node *copy = compose_copy(over->v[i], budget);
		size_t at = 0;

		if (!copy)
			return merge_full(e, over, base);
		while (at < base->n && !same_entry(base->key, base->v[at], copy))
			at++;
		if (at < base->n) {
			compose_free(base->v[at]);
			base->v[at] = copy;
		} else if (base->n < LIMIT_COMPOSE_LIST) {
			compose_add(base, copy);
		} else {
			compose_free(copy);
			return merge_full(e, over, base);
		}
	}
	return 0;
}

static bool merge_is_whole(const char *key)
{
	return strcmp(key, "command") == 0 || strcmp(key, "entrypoint") == 0 ||
	       strcmp(key, "test") == 0;
}

/* Removes the keys with !reset from a map that had nothing to be merged into. */
static void resets_remove(struct compose_node *map)
{
	for (size_t i = map->type == COMPOSE_MAP ? map->n : 0; i-- > 0;) {
		auto_free char *key =
			map->v[i]->tag == COMPOSE_RESET ? xstrdup(map->v[i]->key) : NULL;

		if (key)
			compose_remove(map, key);
	}
}

static int child_merge(struct compose_node *base, const struct compose_node *over, size_t *budget,
		       struct err *e)
{
	struct compose_node *below = compose_get(base, over->key);
	struct compose_node *copy;

	if (over->tag == COMPOSE_RESET) {
		compose_remove(base, over->key);
		return 0;
	}
	if (below && over->type == COMPOSE_NULL)
		return 0;
	if (below && over->tag == COMPOSE_MERGE && below->type == over->type) {
		if (over->type == COMPOSE_MAP)
			return compose_merge(below, over, budget, e);
		if (over->type == COMPOSE_LIST && !merge_is_whole(over->key))
			return list_merge(below, over, budget, e);
	}
	copy = base->n < LIMIT_COMPOSE_LIST || below ? compose_copy(over, budget) : NULL;
	if (!copy)
		return merge_full(e, over, base);
	copy->tag = COMPOSE_MERGE;
	if (strcmp(over->key, "services") == 0)
		resets_remove(copy);
	compose_put(base, over->key, copy);
	return 0;
}

int compose_merge(struct compose_node *base, const struct compose_node *over, size_t *budget,
		  struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < over->n; i++)
		rc = child_merge(base, over->v[i], budget, e);
	return rc;
}
