/*
 * The attributes of outputs and remote caches. See options.h.
 *
 * Each *_attr() function returns 1 if it has handled the attribute, 0 if it does not know it, or
 * -errno.
 */
#include "builder/export/options.h"

#include <string.h>

#include "base/limits/build/export.h"
#include "base/parse.h"
#include "runtime/image/format/platform.h"

#define GZIP_LEVEL_MAX 9
#define ZSTD_LEVEL_MAX 22

static bool attr_is(const struct strmap_entry *a, const char *key)
{
	return strcmp(a->key, key) == 0;
}

static int attr_invalid(const struct strmap_entry *a, const char *expected, struct err *e)
{
	return err_set(e, -EINVAL, "invalid value \"%.60s\" for %.60s: expected %s", a->value,
		       a->key, expected);
}

/* As in BuildKit, an empty value means true. */
static int attr_bool(const struct strmap_entry *a, bool *ret, struct err *e)
{
	*ret = true;
	return *a->value && bool_parse(a->value, ret) < 0 ? attr_invalid(a, "true or false", e) : 1;
}

/* Accepts a boolean attribute of which only one value is implemented. */
static int attr_only(const struct strmap_entry *a, bool implemented, const char *advice,
		     struct err *e)
{
	bool value;
	int rc = attr_bool(a, &value, e);

	if (rc < 0 || value == implemented)
		return rc;
	return err_set(e, -ENOSYS, "%s=%s is not supported; %s", a->key, value ? "true" : "false",
		       advice);
}

static int attr_unknown(const struct strmap_entry *a, struct err *e)
{
	if (attr_is(a, "source-date-epoch"))
		return err_set(e, -ENOSYS,
			       "the attribute source-date-epoch is not supported; set the build "
			       "argument SOURCE_DATE_EPOCH instead");
	return err_set(e, -ENOSYS, "the attribute \"%.100s\" is not supported; remove it", a->key);
}

/* Only the daemon's settings make a registry insecure. See relax_insecure(). */
static int registry_attr(const struct strmap_entry *a, struct err *e)
{
	bool value;

	return attr_is(a, "registry.insecure") ? attr_bool(a, &value, e) : 0;
}

/* ---- How layers and manifests are encoded ---- */

static int compression_attr(const struct strmap_entry *a, struct image_style *style, struct err *e)
{
	for (size_t i = 0; i < ARRAY_LEN(layer_compression_names); i++) {
		if (strcmp(a->value, layer_compression_names[i]) == 0) {
			style->compression = (enum layer_compression)i;
			return 1;
		}
	}
	return err_set(e, -ENOSYS,
		       "compression=%.60s is not supported; use gzip, zstd or uncompressed",
		       a->value);
}

/* The attributes are sorted, so "compression" has been read. */
static int level_attr(const struct strmap_entry *a, struct image_style *style, struct err *e)
{
	bool zstd = style->compression == LAYER_ZSTD;
	char *end;
	int64_t level = strtoll(a->value, &end, 10);

	if (end == a->value || *end || level < 0 ||
	    level > (zstd ? ZSTD_LEVEL_MAX : GZIP_LEVEL_MAX))
		return attr_invalid(a, zstd ? "0 to 22" : "0 to 9", e);
	style->level = xmemdup(&level, sizeof level);
	return 1;
}

static int style_attr(const struct strmap_entry *a, struct image_style *style, struct err *e)
{
	if (attr_is(a, "oci-mediatypes"))
		return attr_bool(a, &style->oci, e);
	if (attr_is(a, "compression"))
		return compression_attr(a, style, e);
	if (attr_is(a, "compression-level"))
		return level_attr(a, style, e);
	if (attr_is(a, "force-compression"))
		return attr_bool(a, &style->force_compression, e);
	return 0;
}

/* ---- Outputs ---- */

static int annotation_platform(const char *text, size_t n, char **ret, struct err *e)
{
	auto_free char *given = xstrndup(text, n);
	struct image_platform platform;
	int rc = image_platform_read(given, &platform, e);

	if (rc == 0)
		*ret = image_platform_text(&platform);
	table_done(&image_platform_table, &platform);
	return rc;
}

/* Parses "annotation[-LEVEL][[PLATFORM]].KEY". */
static int annotation_attr(const struct strmap_entry *a, struct output *o, struct err *e)
{
	static const struct {
		const char *name;
		enum annotation_level level;
	} levels[] = {
		{"annotation", ANNOTATE_MANIFEST},
		{"annotation-manifest", ANNOTATE_MANIFEST},
		{"annotation-manifest-descriptor", ANNOTATE_MANIFEST_DESCRIPTOR},
		{"annotation-index", ANNOTATE_INDEX},
		{"annotation-index-descriptor", ANNOTATE_INDEX_DESCRIPTOR},
	};
	size_t n = strcspn(a->key, "[.");
	const char *rest = a->key + n, *close = *rest == '[' ? strchr(rest, ']') : NULL;
	const char *dot = close ? close + 1 : rest;

	for (size_t i = 0; i < ARRAY_LEN(levels); i++) {
		struct annotation *added;

		if (strlen(levels[i].name) != n || strncmp(levels[i].name, a->key, n) != 0)
			continue;
		if (dot[0] != '.' || !dot[1] || (close && levels[i].level >= ANNOTATE_INDEX))
			return err_set(
				e, -EINVAL,
				"invalid annotation \"%.100s\": expected annotation[-LEVEL].KEY, "
				"with [PLATFORM] before the dot only for a manifest",
				a->key);
		added = LIST_ADD(&o->annotations);
		*added = (struct annotation){levels[i].level, NULL, dot + 1, a->value};
		if (close && annotation_platform(rest + 1, (size_t)(close - rest - 1),
						 &added->platform, e) < 0)
			return -EINVAL;
		return 1;
	}
	return 0;
}

/* Validates the attributes of images and archives that need nothing to be done. */
static int passive_attr(const struct strmap_entry *a, struct err *e)
{
	bool value;

	if (attr_is(a, "load")) /* Compose sends it */
		return attr_only(a, true, "use store=false", e);
	if (attr_is(a, "buildinfo-attrs"))
		return attr_only(a, false, "Shoal records no build information", e);
	/*
	 * Stored images are always ready to run, the client itself chooses the digest that it
	 * reports, and there are no attestations whose format could differ.
	 */
	if (attr_is(a, "unpack") || attr_is(a, "prefer-image-digest") ||
	    attr_is(a, "oci-artifact") || attr_is(a, "attestation-inline"))
		return attr_bool(a, &value, e);
	return 0;
}

static int image_attr(const struct strmap_entry *a, struct output *o, struct err *e)
{
	if (attr_is(a, "push"))
		return attr_bool(a, &o->push, e);
	if (attr_is(a, "push-by-digest"))
		return attr_bool(a, &o->by_digest, e);
	if (attr_is(a, "name-canonical"))
		return attr_bool(a, &o->canonical, e);
	if (attr_is(a, "store"))
		return attr_bool(a, &o->store, e);
	return registry_attr(a, e);
}

static int layout_attr(const struct strmap_entry *a, struct err *e)
{
	if (attr_is(a, "tar"))
		return attr_only(a, true, "write a tar file and extract it", e);
	if (attr_is(a, "push"))
		return attr_only(a, false, "add an output of type registry", e);
	return attr_is(a, "context"); /* the daemon into which the client loads the archive */
}

static int output_attr(const struct strmap_entry *a, struct output *o, struct err *e)
{
	int rc;

	/* Clients add the tags to outputs that have no use for them. */
	if (attr_is(a, "name"))
		return 1;
	if (o->type == OUTPUT_NONE)
		return 0;
	if (attr_is(a, "rewrite-timestamp"))
		return attr_bool(a, &o->rewrite_timestamp, e);
	if (o->type == OUTPUT_LOCAL || o->type == OUTPUT_TAR) {
		if (!attr_is(a, "platform-split"))
			return 0;
		o->split_given = true;
		return attr_bool(a, &o->split, e);
	}
	rc = style_attr(a, &o->style, e);
	if (rc == 0)
		rc = passive_attr(a, e);
	if (rc == 0)
		rc = annotation_attr(a, o, e);
	if (rc == 0)
		rc = o->type == OUTPUT_IMAGE ? image_attr(a, o, e) : layout_attr(a, e);
	return rc;
}

static int output_name(struct output *o, const char *given, struct err *e)
{
	auto_free char *familiar = NULL, *name = NULL;
	auto_ref ref = {0};

	if (image_ref_parse(given, &ref, e) < 0)
		return err_wrap(e, "invalid tag \"%.200s\"", given);
	familiar = image_ref_familiar_name(&ref);
	if (ref.digest || strcmp(familiar, "sha256") == 0)
		return err_set(e, -EINVAL, "invalid tag \"%.200s\": a name cannot contain a digest",
			       given);
	if (o->by_digest && ref.tag)
		return err_set(e, -EINVAL,
			       "cannot push %.200s by digest: the name has a tag; remove it",
			       given);
	if (!o->by_digest)
		image_ref_default_tag(&ref);
	name = image_ref_text(&ref);
	if (!strs_has(&o->names, name))
		strs_add(&o->names, name);
	if (o->names.n > LIMIT_BUILD_NAMES)
		return err_set(e, -E2BIG, "an image can have at most %d names", LIMIT_BUILD_NAMES);
	return 0;
}

static int output_names(struct output *o, const char *list, struct err *e)
{
	auto_free char *copy = xstrdup(str_or_empty(list));
	char *rest = copy;
	int rc = 0;

	for (const char *name; rc == 0 && (name = strsep(&rest, ","));)
		if (*name)
			rc = output_name(o, name, e);
	/* A push always adds the name with the digest. With `by_digest`, there is no other name. */
	if (rc == 0 && o->canonical && !o->push && !o->by_digest)
		return err_set(e, -ENOSYS,
			       "name-canonical=true is not supported without push=true, because an "
			       "image has no digest until it is pushed");
	if (rc == 0 && o->push && o->names.n == 0)
		return err_set(e, -EINVAL, "tag is needed when pushing to registry");
	return rc;
}

static int output_type(const char *name, struct output *ret, struct err *e)
{
	static const struct {
		const char *name;
		enum output_type type;
	} types[] = {
		{"moby", OUTPUT_IMAGE},     {"image", OUTPUT_IMAGE},   {"registry", OUTPUT_IMAGE},
		{"oci", OUTPUT_OCI},        {"docker", OUTPUT_DOCKER}, {"local", OUTPUT_LOCAL},
		{"cacheonly", OUTPUT_NONE}, {"tar", OUTPUT_TAR},
	};

	for (size_t i = 0; i < ARRAY_LEN(types); i++) {
		if (strcmp(types[i].name, name) != 0)
			continue;
		ret->type = types[i].type;
		ret->store = ret->type == OUTPUT_IMAGE;
		ret->push = strcmp(name, "registry") == 0;
		ret->style.oci = ret->type == OUTPUT_OCI;
		return 0;
	}
	return err_set(
		e, -ENOSYS,
		"the output type \"%.60s\" is not supported; use image, registry, oci, docker, "
		"local, tar or cacheonly",
		name);
}

int output_read(const struct build_target *target, struct output *ret, struct err *e)
{
	int rc = output_type(str_or_empty(target->type), ret, e);

	if (rc < 0)
		return rc;
	for (size_t i = 0; rc >= 0 && i < target->attrs.n; i++) {
		rc = output_attr(&target->attrs.v[i], ret, e);
		if (rc == 0)
			rc = attr_unknown(&target->attrs.v[i], e);
	}
	if (rc >= 0)
		rc = output_names(ret, strmap_get(&target->attrs, "name"), e);
	/* "moby" is the clients' word for what their users call "image". */
	return rc < 0 ? err_wrap(e, "%s output", ret->type == OUTPUT_IMAGE ? "image" : target->type)
		      : 0;
}

void output_done(struct output *o)
{
	LIST_EACH (annotation, &o->annotations)
		free(annotation->platform);
	free(o->annotations.v);
	strs_done(&o->names);
	table_done(&image_style_table, &o->style);
}

/* ---- Remote caches ---- */

static bool is_type(const char *type, const char *name)
{
	return strcmp(str_or_empty(type), name) == 0;
}

static int cache_ref(const struct build_target *target, const char *dir_key, const char **ret,
		     struct err *e)
{
	*ret = strmap_get(&target->attrs, "ref");
	if (!str_is_set(*ret))
		return err_set(e, -EINVAL, "a %s cache needs the attribute %s", target->type,
			       is_type(target->type, "local") ? dir_key : "ref");
	return 0;
}

/* The client handles these. */
static int local_attr(const struct strmap_entry *a)
{
	return attr_is(a, "dest") || attr_is(a, "src") || attr_is(a, "tag") ||
	       attr_is(a, "digest") || attr_is(a, "reset");
}

static int cache_known_attr(const struct strmap_entry *a, const char *type, struct cache_export *c,
			    struct err *e)
{
	bool is_inline = is_type(type, "inline");
	int rc;

	if (attr_is(a, "ignore-error"))
		return attr_bool(a, &c->ignore_error, e);
	if (attr_is(a, "mode")) {
		c->max = strcmp(a->value, "max") == 0;
		if (c->max && is_inline)
			return err_set(e, -ENOSYS,
				       "an inline cache cannot have mode=max; use type=registry");
		return c->max || strcmp(a->value, "min") == 0 ? 1
							      : attr_invalid(a, "min or max", e);
	}
	if (is_inline)
		return 0;
	if (attr_is(a, "ref"))
		return 1;
	if (attr_is(a, "image-manifest") || attr_is(a, "oci-mediatypes"))
		return attr_only(a, true, "a cache is always an OCI image manifest", e);
	rc = style_attr(a, &c->style, e);
	if (rc == 0)
		rc = is_type(type, "local") ? local_attr(a) : registry_attr(a, e);
	return rc;
}

static int cache_attr(const struct strmap_entry *a, const char *type, struct cache_export *c,
		      struct err *e)
{
	int rc = cache_known_attr(a, type, c, e);

	return rc == 0 ? attr_unknown(a, e) : MIN_OF(rc, 0);
}

int cache_attr_check(const char *type, const struct strmap_entry *a, struct err *e)
{
	auto_cache_export unused = {0};

	return cache_attr(a, type, &unused, e);
}

static int cache_export_ref(const struct build_target *target, struct cache_export *ret,
			    struct err *e)
{
	auto_ref ref = {0};
	int rc = cache_ref(target, "dest", &ret->ref, e);

	if (rc == 0 && !ret->local)
		rc = image_ref_parse(ret->ref, &ref, e);
	if (rc == 0 && ref.digest)
		return err_set(e, -EINVAL, "the ref \"%.200s\" must not have a digest", ret->ref);
	return rc;
}

int cache_export_read(const struct build_target *target, struct cache_export *ret, struct err *e)
{
	const char *type = str_or_empty(target->type);
	bool is_inline = is_type(type, "inline");
	int rc = 0;

	ret->local = is_type(type, "local");
	if (!is_inline && !ret->local && !is_type(type, "registry"))
		return err_set(e, -ENOSYS, "cannot export a cache of type \"%.60s\"", type);
	ret->style.oci = true;
	for (size_t i = 0; rc == 0 && i < target->attrs.n; i++)
		rc = cache_attr(&target->attrs.v[i], type, ret, e);
	if (rc >= 0 && !is_inline)
		rc = cache_export_ref(target, ret, e);
	return rc < 0 ? err_wrap(e, "cache export") : 0;
}

void cache_export_done(struct cache_export *c)
{
	table_done(&image_style_table, &c->style);
}

int cache_import_read(const struct build_target *target, const char **ret, struct err *e)
{
	const char *type = str_or_empty(target->type);
	auto_cache_export written = {0};
	int rc;

	if (!is_type(type, "registry") && !is_type(type, "local"))
		return err_set(e, -ENOSYS, "cannot import a cache of type \"%.60s\"", type);
	rc = cache_ref(target, "src", ret, e);
	/* People often give --cache-from the value of --cache-to. Any format can be read. */
	for (size_t i = 0; rc == 0 && i < target->attrs.n; i++)
		rc = cache_attr(&target->attrs.v[i], type, &written, e);
	return rc < 0 ? err_wrap(e, "cache import") : 0;
}
