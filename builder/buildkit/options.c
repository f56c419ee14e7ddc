/*
 * The options of a build. See options.h.
 *
 * Most options are attributes of the Dockerfile frontend. Like BuildKit, we skip keys that we do
 * not know: clients add notes such as "vcs:revision", and announce the features that they depend on
 * in "frontend.caps".
 */
#include "builder/buildkit/options.h"

#include <string.h>

#include "base/limits/build/export.h"
#include "base/parse.h"
#include "base/table/json_cost.h"
#include "base/text/base64.h"
#include "builder/buildkit/result.h"
#include "model/buildkit/frontend.h"

static int unsupported(const char *what, struct err *e)
{
	return err_set(e, -ENOSYS, "Shoal does not support %s", what);
}

static int invalid(const char *key, const char *value, struct err *e)
{
	return err_set(e, -EINVAL, "invalid value \"%s\" for the build option %s", value, key);
}

/* Returns the rest of `text` after `prefix`, or NULL if it does not start with it. */
static const char *after(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* Appends the non-empty items of a comma-separated list, which may be NULL. */
static void list_split(const char *text, struct strs *ret)
{
	auto_free char *copy = xstrdup(text);

	for (char *rest = copy, *item; (item = strsep(&rest, ","));)
		if (*item)
			strs_add(ret, item);
}

static struct build_target *target_add(struct build_targets *to, const char *type,
				       const struct strmap *attrs)
{
	struct build_target *target = LIST_ADD(&to->list);

	table_copy(&build_target_table, target,
		   &(struct build_target){(char *)str_or_empty(type), *attrs});
	return target;
}

/* ---- Outputs ---- */

static int entitlements_check(const struct strs *entitlements, struct err *e)
{
	STRS_EACH (name, entitlements)
		if (strcmp(name, "network.host") != 0 && strcmp(name, "security.insecure") != 0)
			return err_set(e, -ENOSYS,
				       "Shoal does not support the entitlement %s; it has "
				       "network.host and security.insecure",
				       name);
	return 0;
}

int options_read_exports(const struct bk_solve_request *solve, struct build_exports *ret,
			 struct err *e)
{
	const struct bk_cache_options *cache = &solve->cache;

	/* Releases of our own client send an empty definition beside the frontend. */
	if (solve->definition && (solve->definition->ops.n || !str_is_set(solve->frontend)))
		return err_set(e, -ENOSYS, LLB_REFUSAL);
	if (solve->source_policy.n)
		return unsupported("source policies", e);
	if (solve->session_exporter)
		return unsupported("exporters that the session provides", e);
	if (solve->proxy_network)
		return unsupported("a proxy network for builds", e);
	LIST_EACH (output, &solve->exporters)
		target_add(&ret->outputs, output->type, &output->attrs);
	if (solve->exporters.n == 0 && str_is_set(solve->old_exporter))
		target_add(&ret->outputs, solve->old_exporter, &solve->old_exporter_attrs);
	LIST_EACH (to, &cache->exports)
		target_add(&ret->cache_to, to->type, &to->attrs);
	if (str_is_set(cache->old_export_ref))
		strmap_set(&target_add(&ret->cache_to, "registry", &cache->old_export_attrs)->attrs,
			   "ref", cache->old_export_ref);
	return entitlements_check(&solve->entitlements, e);
}

/* ---- Features that are refused ---- */

static int frontend_check(const char *frontend, const struct strmap *attrs, struct err *e)
{
	const char *source = strmap_get(attrs, "source");
	const char *syntax = strmap_get(attrs, "build-arg:BUILDKIT_SYNTAX");

	if (!str_is_set(frontend))
		return err_set(e, -ENOSYS, LLB_REFUSAL);
	if (strcmp(frontend, BK_FRONTEND_GATEWAY) == 0 && source)
		return strcmp(source, BK_FRONTEND_DOCKERFILE) == 0 ? 0
								   : bk_frontend_check(source, e);
	if (strcmp(frontend, BK_FRONTEND_DOCKERFILE) == 0)
		return str_is_set(syntax) ? bk_frontend_check(syntax, e) : 0;
	return err_set(e, -ENOSYS, "Shoal does not support the frontend %s; use %s", frontend,
		       BK_FRONTEND_DOCKERFILE);
}

static int capabilities_check(const char *list, struct err *e)
{
	auto_free char *copy = xstrdup(list);

	for (char *rest = copy, *name; (name = strsep(&rest, ","));) {
		const char *feature;

		name[strcspn(name, "+")] = '\0';
		feature = str_or_empty(after(name, "moby.buildkit.frontend."));
		if (*name && strcmp(feature, "contexts") != 0 && strcmp(feature, "inputs") != 0 &&
		    strcmp(feature, "gitquerystring") != 0)
			return err_set(e, -ENOSYS, "Shoal does not support the build feature %s",
				       name);
	}
	return 0;
}

static int features_check(const struct strmap *attrs, struct err *e)
{
	const char *subrequest = strmap_get(attrs, "requestid");

	if (subrequest)
		return err_set(e, -ENOSYS,
			       "Shoal does not support the subrequest %s; build without --check or "
			       "--call",
			       subrequest);
	if (str_is_set(strmap_get(attrs, "contextsubdir")))
		return unsupported("the build option contextsubdir", e);
	LIST_EACH (attr, attrs)
		if ((after(attr->key, "attest:") ||
		     after(attr->key, "build-arg:BUILDKIT_ATTEST_")) &&
		    !strstr(attr->value, "disabled=true"))
			return err_set(e, -ENOSYS, "Shoal does not support attestations (%s)",
				       attr->key);
	return capabilities_check(strmap_get(attrs, "frontend.caps"), e);
}

/* ---- The request ---- */

/* Returns a copy of the attribute, or of `fallback` if it is absent or empty. */
static char *text_read(const struct strmap *attrs, const char *key, const char *fallback)
{
	const char *value = strmap_get(attrs, key);

	return xstrdup(str_is_set(value) ? value : fallback);
}

static int number_read(const struct strmap *attrs, const char *key, int64_t min, int64_t *ret,
		       struct err *e)
{
	const char *value = strmap_get(attrs, key);
	char *end;

	if (!str_is_set(value))
		return 0;
	errno = 0;
	*ret = strtoll(value, &end, 10);
	return errno || *end || *ret < min ? invalid(key, value, e) : 0;
}

static int network_read(const struct strmap *attrs, struct build_run_options *ret, struct err *e)
{
	const char *mode = strmap_get(attrs, "force-network-mode");

	if (!str_is_set(mode) || strcmp(mode, "sandbox") == 0)
		return 0;
	if (strcmp(mode, "none") != 0 && strcmp(mode, "host") != 0)
		return invalid("force-network-mode", mode, e);
	if (strcmp(mode, "host") == 0 && !ret->allow_host_network)
		return err_set(e, -EINVAL, "network.host is not allowed; add --allow network.host");
	ret->network = xstrdup(mode);
	return 0;
}

static int run_read(const struct strmap *attrs, const struct strs *entitlements,
		    struct build_run_options *ret, struct err *e)
{
	const struct {
		const char *key;
		int64_t min, *value;
	} numbers[] = {
		{"shm-size", 0, &ret->shm_size},    {"memory", 0, &ret->memory},
		{"memswap", -1, &ret->memory_swap}, {"cpushares", 0, &ret->cpu_shares},
		{"cpuperiod", 0, &ret->cpu_period}, {"cpuquota", -1, &ret->cpu_quota},
	};
	int rc = 0;

	ret->allow_host_network = strs_has(entitlements, "network.host");
	ret->allow_insecure = strs_has(entitlements, "security.insecure");
	list_split(strmap_get(attrs, "add-hosts"), &ret->hosts);
	list_split(strmap_get(attrs, "ulimit"), &ret->ulimits);
	ret->hostname = text_read(attrs, "build-arg:BUILDKIT_SANDBOX_HOSTNAME", NULL);
	if (!ret->hostname)
		ret->hostname = text_read(attrs, "hostname", NULL);
	ret->cgroup_parent = text_read(attrs, "cgroup-parent", NULL);
	ret->cpuset_cpus = text_read(attrs, "cpusetcpus", NULL);
	ret->cpuset_mems = text_read(attrs, "cpusetmems", NULL);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(numbers); i++)
		rc = number_read(attrs, numbers[i].key, numbers[i].min, numbers[i].value, e);
	return rc < 0 ? rc : network_read(attrs, ret, e);
}

static void context_read(const struct strmap *attrs, struct build_request *ret)
{
	ret->context_mount = text_read(attrs, "contextkey", "context");
	ret->context = text_read(attrs, ret->context_mount, NULL);
	/* A remote context contains the Dockerfile, unless the client names a directory for it. */
	ret->dockerfile_mount =
		text_read(attrs, "dockerfilekey", ret->context ? NULL : "dockerfile");
	ret->dockerfile = text_read(attrs, "filename", NULL);
}

static void maps_read(const struct strmap *attrs, struct build_request *ret)
{
	LIST_EACH (attr, attrs) {
		const char *name;

		if ((name = after(attr->key, "build-arg:")))
			strmap_set(&ret->args, name, attr->value);
		else if ((name = after(attr->key, "label:")))
			strmap_set(&ret->labels, name, attr->value);
		else if ((name = after(attr->key, "context:")))
			strmap_set(&ret->contexts, name, attr->value);
		else if ((name = after(attr->key, "sharedkey:localdir:")))
			strmap_set(&ret->context_keys, name, attr->value);
		/* buildx's shared key is the same for all directories of one name. */
		else if (strcmp(attr->key, "vcs:localdir:context") == 0)
			strmap_set(&ret->context_keys, "", attr->value);
	}
}

static int platforms_read(const struct strmap *attrs, struct build_request *ret, struct err *e)
{
	const char *key = "build-arg:BUILDKIT_MULTI_PLATFORM", *value = strmap_get(attrs, key);
	bool multi;

	list_split(strmap_get(attrs, "platform"), &ret->platforms);
	if (!str_is_set(value))
		value = strmap_get(attrs, key = "multi-platform");
	if (!str_is_set(value))
		return 0;
	if (bool_parse(value, &multi) < 0 || (!multi && ret->platforms.n > 1))
		return invalid(key, value, e);
	if (multi && ret->platforms.n <= 1)
		return unsupported("BUILDKIT_MULTI_PLATFORM with a single platform", e);
	return 0;
}

static int policies_read(const struct strmap *attrs, struct build_request *ret, struct err *e)
{
	const char *mode = str_or_empty(strmap_get(attrs, "image-resolve-mode"));
	const char *no_cache = strmap_get(attrs, "no-cache");

	ret->no_cache = no_cache && !*no_cache;
	list_split(no_cache, &ret->no_cache_stages);
	ret->pull = strcmp(mode, "pull") == 0;
	if (*mode && !ret->pull && strcmp(mode, "local") != 0 && strcmp(mode, "default") != 0)
		return invalid("image-resolve-mode", mode, e);
	return 0;
}

/* ---- Remote caches ---- */

/*
 * Adds a cache unless it is listed, since clients send each in several places. The list ends with
 * the first cache beyond the limit, which makes the build fail.
 */
static void import_add(struct build_targets *to, const char *type, const struct strmap *attrs)
{
	const struct build_target cache = {(char *)str_or_empty(type), *attrs};

	if (to->list.n > LIMIT_BUILD_OUTPUTS)
		return;
	LIST_EACH (known, &to->list)
		if (table_equal(&build_target_table, known, &cache))
			return;
	target_add(to, type, attrs);
}

static void import_refs_add(struct build_targets *to, const struct strs *refs)
{
	STRS_EACH (ref, refs)
		import_add(to, "registry",
			   &(struct strmap){&(struct strmap_entry){(char *)"ref", ref}, 1});
}

/* Returns NULL if the JSON is invalid, or too costly to parse. */
static json_t *option_json(const char *text)
{
	return json_field_check(text, strlen(text), "", NULL) < 0 ? NULL
								  : json_loads(text, 0, NULL);
}

static int imports_parse(const char *text, struct build_targets *to, struct err *e)
{
	json_t *list = option_json(text);
	int rc = json_is_array(list) ? 0 : -EINVAL;

	for (size_t i = 0; rc == 0 && i < json_array_size(list); i++) {
		struct bk_target cache = {0};

		rc = json_read_value(&bk_target_table, json_array_get(list, i), &cache, e);
		if (rc == 0)
			import_add(to, cache.type, &cache.attrs);
		table_done(&bk_target_table, &cache);
	}
	json_decref(list);
	/* The value is not quoted, because it may contain a token. */
	return rc < 0 ? err_set(e, -EINVAL, "the build option cache-imports is malformed") : 0;
}

static int imports_read(const struct bk_cache_options *cache,
			const struct bk_gateway_request *frontend, struct build_targets *ret,
			struct err *e)
{
	const char *imports = strmap_get(&frontend->frontend_attrs, "cache-imports");
	struct strs refs = {0};

	LIST_EACH (from, &cache->imports)
		import_add(ret, from->type, &from->attrs);
	LIST_EACH (from, &frontend->cache_imports)
		import_add(ret, from->type, &from->attrs);
	import_refs_add(ret, &cache->old_import_refs);
	list_split(strmap_get(&frontend->frontend_attrs, "cache-from"), &refs);
	import_refs_add(ret, &refs);
	strs_done(&refs);
	return str_is_set(imports) ? imports_parse(imports, ret, e) : 0;
}

/* ---- Results of other builds ---- */

static int input_config_read(const struct strmap *attrs, const char *name, char **ret,
			     struct err *e)
{
	auto_free char *key = xasprintf("input-metadata:%s", name);
	const char *text = strmap_get(attrs, key), *encoded;
	json_t *metadata;
	bool valid;

	if (!text)
		return 0;
	metadata = option_json(text);
	encoded = json_string_value(json_object_get(metadata, BK_IMAGE_CONFIG));
	*ret = encoded ? base64_decode(encoded, &(size_t){0}) : NULL;
	valid = json_is_object(metadata) && (!encoded || *ret);
	json_decref(metadata);
	return valid ? 0 : err_set(e, -EINVAL, "the build option %s is malformed", key);
}

static int inputs_read(const struct bk_gateway_request *frontend, struct build_request *ret,
		       struct err *e)
{
	LIST_EACH (input, &frontend->frontend_inputs) {
		struct build_prior_result *prior = MAP_PUT(&ret->inputs, input->key);
		int rc;

		prior->chain = xstrdup(result_chain(&input->value));
		if (!prior->chain)
			return err_set(e, -ENOSYS,
				       "Shoal does not support raw LLB, which the input %s is",
				       input->key);
		rc = input_config_read(&frontend->frontend_attrs, input->key, &prior->config, e);
		if (rc < 0)
			return rc;
	}
	return 0;
}

static int request_read(const struct bk_solve_request *solve,
			const struct bk_gateway_request *frontend, struct build_request *ret,
			struct err *e)
{
	const struct strmap *attrs = &frontend->frontend_attrs;
	int rc;

	if (frontend->definition.ops.n)
		return err_set(e, -ENOSYS, LLB_REFUSAL);
	if (frontend->source_policy.n)
		return unsupported("source policies", e);
	context_read(attrs, ret);
	/* For a remote context, buildx offers a policy session even if it has no policy. */
	ret->refuse_policy_file = str_is_set(solve->source_policy_session);
	if (ret->refuse_policy_file && !ret->context)
		return err_set(e, -ENOSYS, POLICY_REFUSAL);
	maps_read(attrs, ret);
	ret->target = text_read(attrs, "target", NULL);
	rc = frontend_check(frontend->frontend, attrs, e);
	if (rc == 0)
		rc = features_check(attrs, e);
	if (rc == 0)
		rc = platforms_read(attrs, ret, e);
	if (rc == 0)
		rc = policies_read(attrs, ret, e);
	if (rc == 0)
		rc = run_read(attrs, &solve->entitlements, &ret->run, e);
	if (rc == 0)
		rc = imports_read(&solve->cache, frontend, &ret->cache_from, e);
	return rc < 0 ? rc : inputs_read(frontend, ret, e);
}

int options_read_request(const struct bk_solve_request *solve,
			 const struct bk_gateway_request *gateway, struct build_request *ret,
			 struct err *e)
{
	const struct bk_gateway_request direct = {
		.frontend = solve->frontend,
		.frontend_attrs = solve->frontend_attrs,
		.frontend_inputs = {(void *)solve->frontend_inputs.v, solve->frontend_inputs.n}};

	return request_read(solve, gateway ? gateway : &direct, ret, e);
}
