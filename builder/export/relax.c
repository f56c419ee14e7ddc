/*
 * Options that cause a warning instead of an error. See relax.h.
 */
#include "builder/export/relax.h"

#include <string.h>

#include "base/limits/build/export.h"
#include "base/limits/build/language.h"
#include "base/parse.h"
#include "builder/export/local_cache.h"
#include "builder/export/options.h"
#include "runtime/registry/policy/policy.h"

/* Takes ownership of `message`. Clients send some options twice. */
static void warning_add(struct strs *warnings, char *message)
{
	if (warnings->n < LIMIT_PLAN_WARNINGS && !strs_has(warnings, message))
		strs_add(warnings, message);
	free(message);
}

/* ---- Caches ---- */

static void attrs_relax(struct build_target *cache, struct strs *warnings)
{
	struct strmap given = cache->attrs;

	cache->attrs = (struct strmap){0};
	LIST_EACH (attr, &given) {
		struct err why = ERR_INIT;

		if (cache_attr_check(cache->type, attr, &why) == -ENOSYS)
			warning_add(warnings,
				    xasprintf("an attribute of the %s cache is ignored: %s",
					      cache->type, err_text(&why)));
		else
			strmap_set(&cache->attrs, attr->key, attr->value);
	}
	strmap_done(&given);
}

/* Returns false if there is nothing to import, as in the first build. */
static bool local_locate(struct build_target *cache, enum relax_direction direction,
			 struct strs *warnings)
{
	const char *dir = strmap_get(&cache->attrs, direction == RELAX_EXPORTS ? "dest" : "src");
	const char *digest = direction == RELAX_EXPORTS ? "" : strmap_get(&cache->attrs, "digest");
	auto_free char *ref = str_is_set(dir) && digest ? local_cache_ref(dir, digest) : NULL;

	if (str_is_set(dir) && !digest) {
		warning_add(warnings, xasprintf("the local cache %.300s is skipped: it does not "
						"exist yet, or its index.json lacks the tag",
						dir));
		return false;
	}
	strmap_set(&cache->attrs, "ref", str_or_empty(ref));
	return true;
}

/* Returns whether to keep the cache. */
static bool cache_relax(struct build_target *cache, enum relax_direction direction,
			struct strs *warnings)
{
	bool exported = direction == RELAX_EXPORTS, local = strcmp(cache->type, "local") == 0;

	if (!local && strcmp(cache->type, "registry") != 0 &&
	    !(exported && strcmp(cache->type, "inline") == 0)) {
		warning_add(warnings,
			    xasprintf("the cache type \"%.60s\" is not supported, so this cache is "
				      "not %s; use type=registry or type=local",
				      cache->type, exported ? "exported" : "imported"));
		return false;
	}
	attrs_relax(cache, warnings);
	return !local || local_locate(cache, direction, warnings);
}

void relax_caches(struct build_targets *caches, enum relax_direction direction,
		  struct strs *warnings)
{
	size_t kept = 0;

	if (caches->list.n > LIMIT_BUILD_OUTPUTS)
		return; /* the build fails */
	LIST_EACH (cache, &caches->list) {
		if (cache_relax(cache, direction, warnings))
			caches->list.v[kept++] = *cache;
		else
			table_done(&build_target_table, cache);
	}
	caches->list.n = kept;
}

/* ---- Insecure registries ---- */

static bool domain_is_insecure(struct registry *registry, const char *domain)
{
	struct registry_settings settings = {0};
	struct endpoints endpoints;
	bool insecure;

	registry_settings_get(registry, &settings);
	policy_endpoints(&settings, domain, true, &endpoints);
	insecure = endpoints.list.v[endpoints.list.n - 1].state & ENDPOINT_INSECURE;
	endpoints_done(&endpoints);
	table_done(&registry_settings_table, &settings);
	return insecure;
}

static void names_check(struct registry *registry, const char *list, struct strs *warnings)
{
	auto_free char *names = xstrdup(list);

	for (char *rest = names, *name; (name = strsep(&rest, ","));) {
		auto_ref ref = {0};

		if (image_ref_parse(name, &ref, NULL) == 0 &&
		    !domain_is_insecure(registry, ref.domain))
			warning_add(warnings, xasprintf("registry.insecure=true is ignored for %s; "
							"if it has no trusted certificate, add it "
							"to the daemon's insecure-registries",
							ref.domain));
	}
}

void relax_insecure(struct registry *registry, const struct build_targets *targets,
		    struct strs *warnings)
{
	LIST_EACH (target, &targets->list) {
		const char *text = strmap_get(&target->attrs, "registry.insecure");
		const char *ref = strmap_get(&target->attrs, "ref");
		bool insecure = text && !*text;

		if (insecure || (text && bool_parse(text, &insecure) == 0 && insecure))
			names_check(registry, ref ? ref : strmap_get(&target->attrs, "name"),
				    warnings);
	}
}
