/*
 * Log attributes. See log_attributes.h.
 */
#include "agent/container/spec/log_attributes.h"

#include <string.h>

#include "agent/container/spec/log_tag.h"
#include "base/limits/container.h"
#include "base/limits/pattern.h"
#include "base/mem.h"
#include "base/text/pattern.h"

/* More than these cannot fit, because each takes at least `,"":""`. */
#define ATTRIBUTES_MAX (LIMIT_LOG_ATTRIBUTES / 6)
#define NAME_STEP_BYTES 128 /* bytes of a listed name that count as one step */

struct attribute_selector {
	const char *list; /* of names, separated by commas */
	const char *pattern;
	size_t steps; /* that remain */
};

static bool is_selected(struct attribute_selector *s, const char *key)
{
	size_t n = strlen(key);

	for (const char *p = s->list; str_is_set(p) && s->steps; p += *p == ',') {
		size_t len = strcspn(p, ",");

		if (len == n && strncmp(p, key, n) == 0)
			return true;
		s->steps -= MIN_OF(s->steps, 1 + len / NAME_STEP_BYTES);
		p += len;
	}
	return str_is_set(s->pattern) && pattern_matches_within(s->pattern, key, &s->steps);
}

static int add_selected(const struct container *c, struct strmap *ret, struct err *e)
{
	const struct strmap *options = &c->host.log.config;
	struct attribute_selector s = {strmap_get(options, "labels"),
				       strmap_get(options, "labels-regex"), LIMIT_PATTERN_STEPS};

	LIST_EACH (l, &c->config.labels)
		if (ret->n <= ATTRIBUTES_MAX && is_selected(&s, l->key))
			strmap_set(ret, l->key, l->value);
	s.list = strmap_get(options, "env");
	s.pattern = strmap_get(options, "env-regex");
	STRS_EACH (env, &c->config.env) {
		auto_free char *key = xstrndup(env, strcspn(env, "="));

		if (ret->n <= ATTRIBUTES_MAX && strchr(env, '=') && is_selected(&s, key))
			strmap_set(ret, key, env + strlen(key) + 1);
	}
	if (s.steps == 0)
		return err_set(e, -EINVAL,
			       "the log options labels, env, labels-regex and env-regex take too "
			       "long to match: use fewer names or simpler expressions");
	return 0;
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
	rc = add_selected(c, &all, e);
	if (rc == 0)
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
