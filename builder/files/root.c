/*
 * Paths and users inside a root. See root.h.
 */
#include "builder/files/root.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include "base/fs/below.h"
#include "base/fs/create.h"
#include "base/tar/tar_extract.h"
#include "runtime/container/root/path.h"
#include "runtime/container/process/user.h"

#define LINKS_MAX 40 /* followed in one path, as in the kernel */

char *root_join(const char *dir, const char *name)
{
	return xasprintf("%s%s%s", dir, *dir && *name ? "/" : "", name);
}

char *root_clean(const char *path)
{
	struct buf clean = BUF_INIT(strlen(path) + 1);

	(void)tar_path_clean(path, &clean);
	return buf_take(&clean);
}

char *root_split(const char *path, const char **ret_name)
{
	*ret_name = path_last_name(path);
	return xstrndup(path, path_parent_len(path));
}

int root_open(int root, const char *real, int flags)
{
	return path_open(root, real, flags, PATH_NO_LINKS);
}

/* Returns the target of the link at the end of an otherwise real path, or NULL if it is none. */
static char *root_link_target(int root, const char *path)
{
	auto_close int fd = root_open(root, path, O_PATH | O_NOFOLLOW);
	char target[PATH_MAX];
	ssize_t n = fd < 0 ? -1 : readlinkat(fd, "", target, sizeof target);

	return n > 0 ? xstrndup(target, (size_t)n) : NULL;
}

int root_resolve(int root, const char *path, char **ret, struct err *e)
{
	auto_free char *rest = root_clean(path), *real = xstrdup("");
	auto_close int direct = root_open(root, rest, O_PATH);
	int links = 0;

	if (direct == -ENAMETOOLONG)
		return err_set(e, -EINVAL, "the path /%.200s is too long", rest);
	if (direct != -ELOOP) {
		*ret = TAKE_PTR(rest);
		return 0;
	}
	for (const char *at = rest; *(at += strspn(at, "/"));) {
		size_t n = strcspn(at, "/");
		auto_free char *joined = xasprintf("%s/%.*s", real, (int)n, at);
		auto_free char *next = root_clean(joined), *target = root_link_target(root, next);
		auto_free char *old_rest = NULL;

		at += n;
		if (!target || *target == '/')
			str_set(&real, target ? "" : next);
		if (!target)
			continue;
		if (++links > LINKS_MAX)
			return err_set(e, -EINVAL,
				       "cannot resolve %.200s: too many levels of symbolic links",
				       path);
		old_rest = rest;
		at = rest = xasprintf("%s%s", target, at);
	}
	*ret = TAKE_PTR(real);
	return 0;
}

int root_make_dir(int root, const char *real, mode_t mode, const struct files_owner *owner,
		  struct err *e)
{
	static const struct create_rules rules;
	const struct file_meta meta = {.mode = mode,
				       .uid = owner->set ? owner->uid : (uid_t)-1,
				       .gid = owner->set ? owner->gid : (gid_t)-1};
	auto_free char *names = xstrdup(real);
	auto_close int dir = root_open(root, "", O_PATH);
	char *rest = NULL;

	for (const char *name = strtok_r(names, "/", &rest); name && dir >= 0;
	     name = strtok_r(NULL, "/", &rest)) {
		auto_close int parent = dir;

		dir = root_open(parent, name, O_PATH | O_DIRECTORY);
		if (dir == -ENOENT)
			dir = create_parent(&(struct create_target){&rules, parent, name, name},
					    &meta, NULL);
	}
	return dir < 0 ? err_code(e, dir, "cannot create directory /%.200s", real) : 0;
}

/* Resolves a user to both IDs, or a group to its ID. An unknown name changes no ID. */
static int root_owner_part(int root, const char *name, bool group, struct files_owner *o,
			   struct err *e)
{
	auto_free char *query = xasprintf("%s%s", group ? "0:" : "", name);
	unsigned long long id = strcmp(name, "root") == 0 ? 0 : strtoull(name, NULL, 10);
	struct user_info info = {.uid = (uint32_t)id, .gid = (uint32_t)id};
	struct err why = ERR_INIT;

	if (!*name)
		return 0;
	if (name[strspn(name, "0123456789")] && strcmp(name, "root") != 0) {
		int rc = user_resolve(root, query, NULL, &info, &why);

		o->unknown |= rc == -ENOENT;
		if (rc < 0)
			return rc == -ENOENT ? 0 : err_set(e, rc, "%s", err_text(&why));
	} else if (id >= UINT32_MAX) {
		return err_set(e, -EINVAL, "the ID %.40s is too large for a user or group", name);
	}
	o->uid = group ? o->uid : info.uid;
	o->gid = info.gid;
	user_info_done(&info);
	return 0;
}

int root_owner(int root, const char *text, struct files_owner *ret, struct err *e)
{
	auto_free char *user = xstrdup(str_or_empty(text));
	char *group = strchr(user, ':');
	int rc;

	*ret = (struct files_owner){.set = *user != '\0'};
	if (group)
		*group++ = '\0';
	rc = root_owner_part(root, user, false, ret, e);
	return rc == 0 && group ? root_owner_part(root, group, true, ret, e) : rc;
}
