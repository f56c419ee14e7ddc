/*
 * Cgroup paths.
 *
 * This file normalises linux.cgroupsPath without touching the host. See cgroup_path.h.
 */
#include "runtime/container/spec/cgroup_path.h"

#include <errno.h>
#include <string.h>

#include "base/buf.h"
#include "base/mem.h"

#define PATH_LEN_MAX 1024

/* Expands "a-b.slice:prefix:name" as systemd does: each dash in the slice name adds a level. */
static int expand_systemd(const char *text, char **ret, struct err *e)
{
	size_t n = strcspn(text, ":");
	auto_free char *slice = n ? xstrndup(text, n) : xstrdup("system.slice");
	const char *prefix = text + n + 1;
	const char *name = strchr(prefix, ':');
	size_t len = strlen(slice);
	auto_buf b = BUF_INIT(PATH_LEN_MAX);

	if (!name || !name[1] || strchr(text, '/') || strchr(name + 1, ':') ||
	    (strcmp(slice, "-.slice") != 0 &&
	     (len < 7 || strcmp(slice + len - 6, ".slice") != 0 || slice[0] == '-' ||
	      strstr(slice, "--") || slice[len - 7] == '-')))
		return err_set(e, -EINVAL,
			       "config.json: linux.cgroupsPath: %.128s is not in systemd's format "
			       "slice:prefix:name",
			       text);
	for (size_t i = 1; i < len - 6; i++)
		if (slice[i] == '-')
			buf_addf(&b, "/%.*s.slice", (int)i, slice);
	if (strcmp(slice, "-.slice") != 0)
		buf_addf(&b, "/%s", slice);
	if (name > prefix)
		buf_addf(&b, "/%.*s-%s", (int)(name - prefix), prefix, name + 1);
	else
		buf_addf(&b, "/%s", name + 1);
	len = strlen(name + 1);
	if (len < 7 || strcmp(name + 1 + len - 6, ".slice") != 0)
		buf_adds(&b, ".scope");
	if (buf_status(&b) < 0)
		return err_set(e, -EINVAL, "config.json: linux.cgroupsPath is too long");
	*ret = buf_take(&b);
	return 0;
}

int cgroup_path_clean(const char *path, char **ret, struct err *e)
{
	auto_buf b = BUF_INIT(PATH_LEN_MAX);
	auto_free char *expanded = NULL;

	if (strchr(path, ':') && path[0] != '/') {
		int rc = expand_systemd(path, &expanded, e);

		if (!expanded)
			return rc;
		path = expanded;
	}
	for (const char *p = path; *p;) {
		size_t n = strcspn(p, "/");

		if (n == 2 && memcmp(p, "..", 2) == 0)
			return err_set(e, -EINVAL,
				       "config.json: linux.cgroupsPath must not contain \"..\"");
		if (n > 0 && !(n == 1 && *p == '.')) {
			buf_addc(&b, '/');
			buf_add(&b, p, n);
		}
		p += n + (p[n] == '/');
	}
	if (b.len == 0 || buf_status(&b) < 0)
		return err_set(e, -EINVAL,
			       "config.json: linux.cgroupsPath must name a non-root cgroup in at "
			       "most %d characters",
			       PATH_LEN_MAX);
	*ret = buf_take(&b);
	return 0;
}
