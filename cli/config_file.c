/*
 * The docker CLI's configuration files. See config_file.h.
 */
#include "cli/config_file.h"

#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/text/encoding.h"

char *config_dir(const struct cli *c)
{
	const char *dir = str_is_set(c->config) ? c->config : getenv("DOCKER_CONFIG");
	const char *home = getenv("HOME");

	return str_is_set(dir) ? xstrdup(dir)
			       : xasprintf("%s/.docker", str_is_set(home) ? home : "/root");
}

int config_json_read(const char *path, json_t **ret, struct err *e)
{
	auto_buf text = BUF_SECRET(LIMIT_FILE_SMALL);
	int rc = file_read_at(AT_FDCWD, path, &text);

	*ret = NULL;
	if (rc < 0)
		return rc == -ENOENT || rc == -ENOTDIR ? 0
						       : err_code(e, rc, "cannot read %s", path);
	encoding_decode(&text);
	if (strspn(buf_text(&text), " \t\r\n") == text.len)
		return 0;
	*ret = json_loadb(text.p, text.len, 0, NULL);
	if (json_is_object(*ret))
		return 0;
	json_decref(TAKE_PTR(*ret));
	return err_set(e, -EINVAL, "%s is not a JSON object; fix the file or move it aside", path);
}

int config_file_read(const struct cli *c, struct config_file *ret, struct err *e)
{
	auto_free char *dir = config_dir(c);
	auto_free char *path = xasprintf("%s/config.json", dir);
	json_t *root;
	int rc = config_json_read(path, &root, e);

	if (rc == 0)
		*ret = (struct config_file){TAKE_PTR(path), root ? root : json_object()};
	return rc;
}

void config_file_done(struct config_file *f)
{
	free(f->path);
	json_decref(f->root);
}

json_t *config_member(const json_t *object, const char *key)
{
	const char *name;
	json_t *value;

	json_object_foreach ((json_t *)(uintptr_t)object, name, value)
		if (strcasecmp(name, key) == 0)
			return value;
	return NULL;
}
