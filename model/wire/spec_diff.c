/*
 * Comparing specifications. Each is flattened into a map from paths to texts. See spec_diff.h.
 */
#include "model/wire/spec_diff.h"

#include <jansson.h>
#include <string.h>

#include "base/limits/daemon.h"
#include "base/mem.h"

/* The order of variables is ignored. */
static void diff_env_flatten(const json_t *list, json_t *ret)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *entry = str_or_empty(json_string_value(json_array_get(list, i)));
		size_t n = strcspn(entry, "=");
		auto_free char *path = xasprintf(SPEC_DIFF_ENV "%.*s", (int)n, entry);

		(void)json_object_set_new(ret, path,
					  json_string(entry[n] ? entry + n + 1 : "(no value)"));
	}
}

/* `prefix` is the value's path, followed by a dot. */
static void diff_flatten(json_t *value, const char *prefix, json_t *ret)
{
	const char *key;
	json_t *member;

	if (json_is_object(value)) {
		json_object_foreach (value, key, member) {
			auto_free char *path = xasprintf("%s%s.", prefix, key);

			diff_flatten(member, path, ret);
		}
	} else if (json_is_array(value) && strcmp(prefix, SPEC_DIFF_ENV) == 0) {
		diff_env_flatten(value, ret);
	} else if (json_is_array(value) && !json_is_string(json_array_get(value, 0))) {
		for (size_t i = 0; i < json_array_size(value); i++) {
			auto_free char *path = xasprintf("%s%zu.", prefix, i);

			diff_flatten(json_array_get(value, i), path, ret);
		}
	} else if (value && !json_is_null(value)) {
		auto_free char *path = xstrndup(prefix, strlen(prefix) - 1);

		(void)json_object_set(ret, path, value);
	}
}

static json_t *diff_fields(const struct service_spec *spec)
{
	auto_buf text = BUF_INIT(LIMIT_HTTP_ANSWER);
	json_t *whole, *ret = json_object();

	(void)json_write(&service_spec_table, spec, &text);
	/* An unsigned field may exceed jansson's integers. */
	whole = json_loads(buf_text(&text), JSON_DECODE_INT_AS_REAL, NULL);
	diff_flatten(whole, "", ret);
	json_decref(whole);
	return ret;
}

static char *diff_text(const json_t *value)
{
	size_t n;
	char *ret;

	if (!value)
		return NULL;
	if (json_is_string(value))
		return xstrdup(json_string_value(value));
	if (json_is_real(value))
		return xasprintf("%.15g", json_real_value(value));
	n = json_dumpb(value, NULL, 0, JSON_ENCODE_ANY);
	ret = xcalloc(n + 1, 1);
	(void)json_dumpb(value, ret, n, JSON_ENCODE_ANY);
	return ret;
}

static void diff_add(const char *field, const json_t *from, const json_t *to,
		     struct plan_changes *ret)
{
	*LIST_ADD(ret) = (struct plan_change){xstrdup(field), diff_text(from), diff_text(to)};
}

void spec_diff(const struct service_spec *from, const struct service_spec *to,
	       struct plan_changes *ret)
{
	json_t *before = diff_fields(from), *after = diff_fields(to), *value;
	const char *field;

	json_object_foreach (before, field, value) {
		if (!json_equal(value, json_object_get(after, field)))
			diff_add(field, value, json_object_get(after, field), ret);
	}
	json_object_foreach (after, field, value) {
		if (!json_object_get(before, field))
			diff_add(field, NULL, value, ret);
	}
	json_decref(before);
	json_decref(after);
}

void spec_diff_pins(const struct image_pins *from, const struct image_pins *to,
		    struct plan_changes *ret)
{
	LIST_EACH (a, &from->all) {
		const struct image_pin *b = a->platform ? image_pins_find(to, a->platform)
					    : to->all.n ? to->all.v
							: NULL;

		if (b && !image_pin_same(a, b)) {
			*LIST_ADD(ret) = (struct plan_change){xstrdup("ImageID"),
							      xstrdup(a->id ? a->id : a->digest),
							      xstrdup(b->id ? b->id : b->digest)};
			return;
		}
	}
}

const char *spec_diff_short(const char *field)
{
	static const char *const prefixes[] = {"TaskTemplate.", "ContainerSpec."};

	for (size_t i = 0; i < ARRAY_LEN(prefixes); i++)
		if (strncmp(field, prefixes[i], strlen(prefixes[i])) == 0)
			field += strlen(prefixes[i]);
	return field;
}
