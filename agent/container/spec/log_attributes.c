/*
 * Log attributes. See log_attributes.h.
 */
#include "agent/container/spec/log_attributes.h"

#include <string.h>

#include "agent/container/spec/log_tag.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "base/text/pattern.h"

/* Returns whether `key` matches the comma-separated option `names` or the option `regex`. */
static bool is_selected(const struct strmap *options, const char *names, const char *regex,
			const char *key)
{
	const char *list = strmap_get(options, names), *pattern = strmap_get(options, regex);
	size_t n = strlen(key);

	for (const char *p = list; str_is_set(p); p += strcspn(p, ","), p += *p == ',')
		if (strcspn(p, ",") == n && strncmp(p, key, n) == 0)
			return true;
	return str_is_set(pattern) && pattern_matches(pattern, key);
}

static void add_labels(const struct container *c, struct strmap *ret)
{
	for (size_t i = 0; i < c->config.labels.n; i++) {
		const struct strmap_entry *l = &c->config.labels.v[i];

		if (is_selected(&c->host.log.config, "labels", "labels-regex", l->key))
			strmap_set(ret, l->key, l->value);
	}
}

static void add_env(const struct container *c, struct strmap *ret)
{
	STRS_EACH (env, &c->config.env) {
		auto_free char *key = xstrndup(env, strcspn(env, "="));

		if (strchr(env, '=') && is_selected(&c->host.log.config, "env", "env-regex", key))
			strmap_set(ret, key, env + strlen(key) + 1);
	}
}

static int add_tag(const struct container *c, struct strmap *ret, struct err *e)
{
	auto_free char *tag = NULL;
	int rc = log_tag_make(c, &tag, e);

	if (tag)
		strmap_set(ret, "tag", tag);
	return rc;
}

int log_attributes_make(const struct container *c, char **ret, struct err *e)
{
	struct buf text = BUF_INIT(LIMIT_LOG_ATTRIBUTES);
	struct strmap all = {0};
	int rc;

	*ret = NULL;
	add_labels(c, &all);
	add_env(c, &all);
	rc = add_tag(c, &all, e);
	for (size_t i = 0; rc == 0 && i < all.n; i++) {
		(void)buf_addc(&text, i ? ',' : '{');
		(void)json_quote(&text, all.v[i].key, strlen(all.v[i].key));
		(void)buf_addc(&text, ':');
		(void)json_quote(&text, all.v[i].value, strlen(all.v[i].value));
	}
	if (all.n)
		(void)buf_addc(&text, '}');
	if (rc == 0 && buf_status(&text) < 0)
		rc = err_set(e, -EINVAL,
			     "the log options tag, labels and env add more than %u KiB to each "
			     "line: select fewer labels and variables",
			     LIMIT_LOG_ATTRIBUTES >> 10);
	if (rc == 0 && all.n)
		*ret = buf_take(&text);
	strmap_done(&all);
	buf_done(&text);
	return rc;
}
