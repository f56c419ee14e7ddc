/*
 * The log option `tag`. See log_tag.h.
 */
#include "agent/container/spec/log_tag.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/limits/container.h"
#include "base/limits/ids.h"
#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template.h"

#define DIGEST "sha256:"

char *log_command_make(const struct container *c)
{
	struct buf text = BUF_INIT(LIMIT_SPEC_JSON);

	(void)buf_adds(&text, str_or_empty(c->path));
	STRS_EACH (arg, &c->args)
		(void)buf_addf(&text, " %s", arg);
	return buf_take(&text);
}

static json_t *tag_list(const struct strs *list)
{
	json_t *ret = json_array();

	STRS_EACH (item, list)
		(void)json_array_append_new(ret, json_string(item));
	return ret;
}

static json_t *tag_map(const struct strmap *map)
{
	json_t *ret = json_object();

	for (size_t i = 0; i < map->n; i++)
		(void)json_object_set_new(ret, map->v[i].key, json_string(map->v[i].value));
	return ret;
}

/* When a request is validated, the IDs are not known yet, and zeros stand in for them. */
static json_t *tag_fields(const struct container *c)
{
	auto_free char *unknown = xasprintf(DIGEST "%0*d", ID_HOST_LEN, 0);
	auto_free char *command = log_command_make(c);
	auto_free char *path = xasprintf("/%s", str_or_empty(c->name));
	const char *id = c->id ? c->id : unknown + strlen(DIGEST);
	const char *image = c->image_id ? c->image_id : unknown;
	const char *digits = strchr(image, ':') ? strchr(image, ':') + 1 : image;
	char host[HOST_NAME_MAX + 1] = "";
	const struct {
		const char *name, *text;
		size_t max; /* 0: all of it */
	} all[] = {{"ID", id, LOG_SHORT_ID},
		   {"FullID", id, 0},
		   {"ContainerID", id, 0},
		   {"Name", c->name, 0},
		   {"ContainerName", path, 0},
		   {"ImageID", digits, LOG_SHORT_ID},
		   {"ImageFullID", image, 0},
		   {"ContainerImageID", image, 0},
		   {"ImageName", c->config.image, 0},
		   {"ContainerImageName", c->config.image, 0},
		   {"Command", command, 0},
		   {"ContainerEntrypoint", c->path, 0},
		   {"Hostname", host, 0},
		   {"DaemonName", "docker", 0}};
	json_t *ret = json_object();

	(void)gethostname(host, sizeof host - 1);
	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		const char *text = str_or_empty(all[i].text);
		size_t n = all[i].max ? strnlen(text, all[i].max) : strlen(text);

		(void)json_object_set_new(ret, all[i].name, json_stringn(text, n));
	}
	(void)json_object_set_new(ret, "ContainerArgs", tag_list(&c->args));
	(void)json_object_set_new(ret, "ContainerEnv", tag_list(&c->config.env));
	(void)json_object_set_new(ret, "ContainerLabels", tag_map(&c->config.labels));
	(void)json_object_set_new(ret, "Config", tag_map(&c->host.log.config));
	return ret;
}

int log_tag_make(const struct container *c, char **ret, struct err *e)
{
	static const struct template_options options = {.no_range = true,
							.steps = LIMIT_LOG_TAG_STEPS};
	const char *text = strmap_get(&c->host.log.config, "tag");
	auto_buf tag = BUF_INIT(LIMIT_LOG_ATTRIBUTES);
	struct err why = ERR_INIT;
	json_t *fields;
	int rc;

	*ret = NULL;
	if (!str_is_set(text))
		return 0;
	fields = tag_fields(c);
	rc = template_execute(text, fields, &options, &tag, &why);
	json_decref(fields);
	if (rc < 0)
		return err_set(
			e, -EINVAL,
			"invalid log option tag \"%.80s\": %s; use fields such as {{.Name}}, "
			"{{.ID}} and {{.ImageName}}",
			text, rc == -EMSGSIZE ? "the result is too long" : err_text(&why));
	*ret = buf_take(&tag);
	return 0;
}
