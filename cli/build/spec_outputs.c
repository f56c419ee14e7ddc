/*
 * The outputs of a build, and the defaults of its request. See spec.h.
 */
#include <string.h>

#include "base/parse.h"
#include "cli/build/spec_impl.h"

static bool is_type(const struct bk_target *t, const char *type)
{
	return strcmp(t->type, type) == 0;
}

static bool is_true(const char *text)
{
	bool value = false;

	return text && bool_parse(text, &value) == 0 && value;
}

bool build_output_is_image(const struct bk_target *t)
{
	return !is_type(t, "local") && !is_type(t, "tar");
}

bool build_output_pushes(const struct bk_target *output)
{
	return is_true(strmap_get(&output->attrs, "push"));
}

/* Checks an output. Returns its destination, or NULL after setting `e`. */
static const char *output_settle(struct bk_target *t, const char *dest, struct err *e)
{
	const char *tar = strmap_get(&t->attrs, "tar");

	if (is_type(t, "registry"))
		strmap_set(&t->attrs, "push", "true");
	if (!dest && (is_type(t, "registry") || is_type(t, "image") || is_type(t, "docker") ||
		      is_type(t, EXPORTER_STORE))) {
		str_set(&t->type, EXPORTER_STORE);
		return "";
	}
	if (is_type(t, "local")) {
		if (dest && strcmp(dest, "-") != 0)
			return dest;
		(void)err_set(e, -EINVAL, "the type local needs dest=DIRECTORY");
	} else if (!is_type(t, "tar") && !is_type(t, "oci") && !is_type(t, "docker")) {
		(void)err_set(e, -EINVAL,
			      "the type must be local, tar, oci or docker, or else image, "
			      "registry or cacheonly without dest");
	} else if (tar && !is_true(tar)) {
		(void)err_set(e, -ENOSYS, "tar=false is not supported; unpack the archive instead");
	} else {
		return dest ? dest : "-";
	}
	return NULL;
}

static int output_add(struct build_spec *s, struct bk_target *t, struct err *e)
{
	const char *given = strmap_get(&t->attrs, "dest"), *dest = "";
	auto_free char *path = str_is_set(given) ? xstrdup(given) : NULL;

	strmap_remove(&t->attrs, "dest");
	if (!t->type)
		return err_set(e, -EINVAL, "type is required");
	if ((!is_type(t, "cacheonly") || path) && !(dest = output_settle(t, path, e)))
		return e->code;
	if (*dest && strs_has(&s->destinations, dest))
		return err_set(e, -EINVAL, "another output has the same destination");
	strs_add(&s->destinations, dest);
	table_copy(&bk_target_table, LIST_ADD(&s->request.exporters), t);
	return 0;
}

int build_spec_output(struct build_spec *s, const char *text, struct err *e)
{
	struct bk_target t = {0};
	int rc = 0;

	if (strchr(text, ',') || strncmp(text, "type=", strlen("type=")) == 0) {
		rc = build_target_parse(text, &t, e);
	} else {
		t.type = xstrdup(strcmp(text, "-") == 0 ? "tar" : "local");
		strmap_set(&t.attrs, "dest", text);
	}
	if (rc == 0)
		rc = output_add(s, &t, e);
	table_done(&bk_target_table, &t);
	return rc < 0 ? err_wrap(e, "invalid output %s", text) : 0;
}

/* `level` is "manifest", "index[linux/amd64]" or similar, or empty for the default. */
static int annotation_add(struct build_spec *s, const char *level, const char *key,
			  const char *value)
{
	static const char *const levels[] = {"", "manifest", "manifest-descriptor", "index",
					     "index-descriptor"};
	auto_free char *name = xstrndup(level, strcspn(level, "["));
	auto_free char *attr = xasprintf("annotation%s%s.%s", *name ? "-" : "", level, key);
	size_t i = 0;

	while (i < ARRAY_LEN(levels) && strcmp(levels[i], name) != 0)
		i++;
	if (i == ARRAY_LEN(levels) || !*key)
		return -EINVAL;
	LIST_EACH (t, &s->request.exporters)
		if (build_output_is_image(t))
			strmap_set(&t->attrs, attr, value);
	return 0;
}

int build_spec_annotation(struct build_spec *s, const char *text, struct err *e)
{
	size_t n = strcspn(text, "=");
	auto_free char *left = xstrndup(text, n);
	char *key = left, *levels = strchr(left, ':') ? strsep(&key, ":") : left + n;
	int rc = text[n] ? 0 : -EINVAL;

	while (rc == 0 && levels)
		rc = annotation_add(s, strsep(&levels, ","), key, text + n + 1);
	if (rc < 0)
		return err_set(e, rc,
			       "invalid annotation %s: it must be [LEVEL:]KEY=VALUE, where LEVEL "
			       "is manifest, index, manifest-descriptor or index-descriptor",
			       text);
	return 0;
}

/* Removes the outputs of type cacheonly, whose only effect is to suppress the default. */
static void outputs_compact(struct build_spec *s)
{
	size_t kept = 0;

	for (size_t i = 0; i < s->destinations.n; i++) {
		if (is_type(&s->request.exporters.v[i], "cacheonly")) {
			table_done(&bk_target_table, &s->request.exporters.v[i]);
			free(s->destinations.v[i]);
			continue;
		}
		s->request.exporters.v[kept] = s->request.exporters.v[i];
		s->destinations.v[kept++] = s->destinations.v[i];
	}
	s->request.exporters.n = s->destinations.n = kept;
}

/* The frontend reads the caches from an option of its own. */
static void cache_imports_set(struct build_spec *s)
{
	json_t *all = json_array();
	auto_free char *text = NULL;

	LIST_EACH (t, &s->request.cache.imports) {
		json_t *attrs = json_object();

		LIST_EACH (a, &t->attrs)
			(void)json_object_set_new(attrs, a->key, json_string(a->value));
		(void)json_array_append_new(
			all, json_pack("{s:s,s:o}", "Type", t->type, "Attrs", attrs));
	}
	text = json_array_size(all) ? json_dumps(all, JSON_COMPACT) : NULL;
	bk_attr_set(&s->request, "", "cache-imports", text);
	json_decref(all);
}

static void request_defaults(struct build_spec *s)
{
	struct strmap *attrs = &s->request.frontend_attrs;
	const char *epoch = getenv("SOURCE_DATE_EPOCH"),
		   *platform = getenv("DOCKER_DEFAULT_PLATFORM");
	bool wants_inline = is_true(strmap_get(attrs, "build-arg:BUILDKIT_INLINE_CACHE"));

	str_set(&s->request.frontend, BK_FRONTEND_DOCKERFILE);
	if (!strmap_get(attrs, "image-resolve-mode"))
		strmap_set(attrs, "image-resolve-mode", "local");
	if (str_is_set(epoch) && !strmap_get(attrs, "build-arg:SOURCE_DATE_EPOCH"))
		strmap_set(attrs, "build-arg:SOURCE_DATE_EPOCH", epoch);
	if (str_is_set(platform) && !strmap_get(attrs, "platform"))
		strmap_set(attrs, "platform", platform);
	LIST_EACH (t, &s->request.cache.exports)
		wants_inline &= !is_type(t, "inline");
	if (wants_inline)
		LIST_ADD(&s->request.cache.exports)->type = xstrdup("inline");
	cache_imports_set(s);
}

int build_spec_finish(struct build_spec *s, bool load, bool push, struct err *e)
{
	auto_buf names = BUF_INIT(SIZE_MAX / 2);
	bool stores = false;

	LIST_EACH (t, &s->request.exporters)
		stores |= is_type(t, EXPORTER_STORE);
	if (!stores && (load || push || s->request.exporters.n == 0)) {
		LIST_ADD(&s->request.exporters)->type = xstrdup(EXPORTER_STORE);
		strs_add(&s->destinations, "");
	}
	outputs_compact(s);
	request_defaults(s);
	STRS_EACH (tag, &s->tags) {
		if (!*tag || strchr(tag, ','))
			return err_set(e, -EINVAL, "invalid tag \"%s\": invalid reference format",
				       tag);
		(void)buf_addf(&names, "%s%s", names.len ? "," : "", tag);
	}
	LIST_EACH (t, &s->request.exporters) {
		if (names.len && build_output_is_image(t))
			strmap_set(&t->attrs, "name", names.p);
		if (push && is_type(t, EXPORTER_STORE))
			strmap_set(&t->attrs, "push", "true");
		if (build_output_pushes(t) && !str_is_set(strmap_get(&t->attrs, "name")))
			return err_set(e, -EINVAL,
				       "tag is needed when pushing to registry; add -t NAME");
	}
	return 0;
}
