/*
 * Expansion and validation of placeholders. See placeholder.h.
 */
#include "model/value/placeholder.h"

#include <errno.h>
#include <string.h>

#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template.h"

int placeholders_expand(const char *text, placeholder_value value, const void *arg, char **ret,
			struct err *e)
{
	const struct template_scope scope = {.field = value,
					     .map = PLACEHOLDER_LABELS,
					     .names = ".Service, .Node or .Task",
					     .arg = arg};
	auto_buf out = BUF_INIT(strlen(text) + LIMIT_PLACEHOLDER_GROWTH);
	struct err why = ERR_INIT;
	int rc = template_has_conditions(text)
			 ? template_expand_conditions(text, &scope, &out, &why)
			 : template_expand(text, strlen(text), &scope, &out, &why);

	if (rc == -EMSGSIZE)
		return err_set(e, -EINVAL, "\"%.80s\" is too long after expansion", text);
	if (rc < 0)
		return err_set(e, rc, "cannot expand \"%.80s\": %s", text, why.msg);
	*ret = buf_take(&out);
	return 0;
}

const char *placeholder_label(const char *name)
{
	static const char prefix[] = PLACEHOLDER_LABELS ".";
	size_t n = sizeof prefix - 1;

	return strncmp(name, prefix, n) == 0 && name[n] ? name + n : NULL;
}

static int value_known(const void *arg, const char *name, size_t n, struct buf *ret)
{
	static const char *const names[] = {".Service.ID",     ".Service.Name",
					    ".Service.Labels", ".Node.ID",
					    ".Node.Hostname",  ".Node.Platform.OS",
					    ".Task.ID",        ".Node.Platform.Architecture",
					    ".Task.Name",      ".Task.Slot"};
	auto_free char *key = xstrndup(name, n);

	(void)arg;
	(void)ret;
	if (placeholder_label(key))
		return 0;
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strcmp(names[i], key) == 0)
			return 0;
	return -EINVAL;
}

int placeholders_check(const char *text, struct err *e)
{
	auto_free char *out = NULL;

	return placeholders_expand(text, value_known, NULL, &out, e);
}
