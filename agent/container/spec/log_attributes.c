/*
 * Log attributes. The placeholders in a tag are those of moby's log drivers.
 */
#include "agent/container/spec/log_attributes.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/limits/container.h"
#include "base/mem.h"
#include "base/text/pattern.h"
#include "model/value/placeholder.h"

#define SHORT_ID 12 /* digits of an abbreviated ID */
#define DIGEST "sha256:"

/* Returns whether `key` matches the comma-separated option `names` or the option `regex`. */
static bool is_asked(const struct strmap *options, const char *names, const char *regex,
		     const char *key)
{
	const char *list = strmap_get(options, names), *pattern = strmap_get(options, regex);
	size_t n = strlen(key);

	for (const char *p = list; str_is_set(p); p += strcspn(p, ","), p += *p == ',')
		if (strcspn(p, ",") == n && strncmp(p, key, n) == 0)
			return true;
	return str_is_set(pattern) && pattern_fits(pattern, key);
}

static void add_labels(const struct container *c, struct strmap *ret)
{
	for (size_t i = 0; i < c->config.labels.n; i++) {
		const struct strmap_entry *l = &c->config.labels.v[i];

		if (is_asked(&c->host.log.config, "labels", "labels-regex", l->key))
			strmap_set(ret, l->key, l->value);
	}
}

static void add_env(const struct container *c, struct strmap *ret)
{
	STRS_EACH (env, &c->config.env) {
		auto_free char *key = xstrndup(env, strcspn(env, "="));

		if (strchr(env, '=') && is_asked(&c->host.log.config, "env", "env-regex", key))
			strmap_set(ret, key, env + strlen(key) + 1);
	}
}

static void add_command(const struct container *c, struct buf *ret)
{
	(void)buf_adds(ret, str_or_empty(c->path));
	STRS_EACH (arg, &c->args)
		(void)buf_addf(ret, " %s", arg);
}

static int tag_value(const void *arg, const char *name, size_t n, struct buf *ret)
{
	const struct container *c = arg;
	const char *image = str_or_empty(c->image_id);
	char host[HOST_NAME_MAX + 1] = "";
	const struct {
		const char *name, *text;
		int max;
	} all[] = {{".ID", c->id, SHORT_ID},
		   {".FullID", c->id, INT_MAX},
		   {".Name", c->name, INT_MAX},
		   {".ImageID", image + (strlen(image) > strlen(DIGEST) ? strlen(DIGEST) : 0),
		    SHORT_ID},
		   {".ImageFullID", image, INT_MAX},
		   {".ImageName", c->config.image, INT_MAX},
		   {".Hostname", host, INT_MAX},
		   {".DaemonName", "docker", INT_MAX}};

	(void)gethostname(host, sizeof host - 1);
	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (strlen(all[i].name) == n && strncmp(all[i].name, name, n) == 0)
			return buf_addf(ret, "%.*s", all[i].max, str_or_empty(all[i].text));
	if (n != strlen(".Command") || strncmp(name, ".Command", n) != 0)
		return -EINVAL;
	add_command(c, ret);
	return 0;
}

static int add_tag(const struct container *c, struct strmap *ret, struct err *e)
{
	const char *text = strmap_get(&c->host.log.config, "tag");
	auto_free char *tag = NULL;

	if (!text || !*text)
		return 0;
	if (placeholders_expand(text, tag_value, c, &tag, NULL) < 0)
		return err_set(e, -EINVAL,
			       "invalid log option tag \"%.80s\": the supported placeholders are "
			       "{{.Name}}, {{.ID}}, {{.FullID}}, {{.ImageName}}, {{.ImageID}}, "
			       "{{.ImageFullID}}, {{.Command}}, {{.Hostname}} and {{.DaemonName}}",
			       text);
	strmap_set(ret, "tag", tag);
	return 0;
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
