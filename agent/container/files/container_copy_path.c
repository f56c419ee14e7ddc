/*
 * Finding the path of a copy inside a container. See container_copy.h.
 *
 * Docker's copies see the container without /proc and /sys. Here those are mounted while it runs,
 * so their files are treated as missing: the daemon would read them with its own privileges.
 */
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/statvfs.h>

#include "agent/container/files/container_copy.h"
#include "base/file.h"
#include "base/limits/container.h"
#include "base/tar/tar_extract.h"
#include "base/tar/tar_pack.h"
#include "runtime/container/process/user.h"
#include "runtime/container/root/path.h"

#define LINKS_MAX 40 /* symbolic links in one path, as in the kernel */

char *copy_path_clean(const char *path)
{
	struct buf clean = BUF_INIT(strlen(path) + 1);

	(void)tar_path_clean(path, &clean);
	return buf_take(&clean);
}

static int copy_path_open(int root, const char *path, int flags, struct err *e)
{
	auto_close int fd = path_open(root, path, O_PATH | flags, 0);

	if (fd >= 0 && tar_is_kernel_fs(fd))
		return err_code(e, -ENOENT, "cannot open %.200s", path);
	if (fd == -ENOTDIR || fd == -ELOOP)
		return err_set(e, -EINVAL, "cannot open /%.200s: %s", path,
			       fd == -ELOOP ? "too many levels of symbolic links"
					    : "not a directory");
	return fd < 0 ? err_code(e, fd, "cannot open /%.200s", path) : TAKE_FD(fd);
}

/* Reads the target of `path`. Returns false if that is not a symbolic link. */
static bool copy_link_read(int root, const char *path, char ret[PATH_MAX])
{
	auto_close int fd = copy_path_open(root, path, O_NOFOLLOW, NULL);
	ssize_t n = fd < 0 ? -1 : readlinkat(fd, "", ret, PATH_MAX - 1);

	ret[MAX_OF(n, 0)] = '\0';
	return n > 0;
}

/*
 * Returns the absolute path that `path` leads to, as far as its components exist, or NULL for a
 * loop. The result is only shown to the client, so a concurrent change does no harm. The caller
 * frees it.
 */
static char *copy_link_resolve(int root, const char *path)
{
	auto_free char *done = xstrdup(""), *rest = xstrdup(path);
	char target[PATH_MAX];
	int links = 0;

	for (const char *at = rest; *(at += strspn(at, "/"));) {
		size_t n = strcspn(at, "/");
		auto_free char *joined = xasprintf("%s/%.*s", done, (int)n, at);
		auto_free char *next = copy_path_clean(joined), *old_rest = NULL;

		at += n;
		if (strlen(next) >= PATH_MAX)
			return NULL;
		if (!copy_link_read(root, next, target)) {
			str_set(&done, next);
			continue;
		}
		if (++links > LINKS_MAX)
			return NULL;
		if (*target == '/')
			*done = '\0';
		old_rest = rest;
		at = rest = xasprintf("%s/%s", target, at);
	}
	return xasprintf("/%s", done);
}

int copy_source_open(int root, const char *path, struct engine_path_stat *ret, struct err *e)
{
	auto_free char *clean = copy_path_clean(path);
	const char *name = strrchr(clean, '/');
	bool dot = tar_path_ends_in_dot(path);
	/* A trailing "/" or "/." asks for a directory, and follows a link to one. */
	bool directory = dot || path[strlen(path) - 1] == '/';
	auto_close int fd = copy_path_open(root, clean, directory ? O_DIRECTORY : O_NOFOLLOW, e);

	if (fd < 0)
		return fd;
	if (fstat(fd, &ret->st) < 0)
		return err_sys(e, "cannot stat /%.200s", clean);
	ret->name = xstrdup(dot ? "." : name ? name + 1 : *clean ? clean : "/");
	if (!S_ISLNK(ret->st.st_mode))
		return TAKE_FD(fd);
	ret->link_target = copy_link_resolve(root, clean);
	if (!ret->link_target)
		return err_set(e, -EINVAL,
			       "cannot resolve /%.200s: too many levels of symbolic links", clean);
	return TAKE_FD(fd);
}

static uint64_t copy_mount_id(int fd)
{
	struct statx st;

	return statx(fd, "", AT_EMPTY_PATH, STATX_MNT_ID, &st) == 0 ? st.stx_mnt_id : 0;
}

int copy_destination_check(int root, const char *path, struct err *e)
{
	auto_free char *clean = copy_path_clean(path);
	auto_close int fd = copy_path_open(root, clean, 0, e);
	struct statvfs fs;
	struct stat st;

	if (fd < 0)
		return fd;
	if (fstat(fd, &st) < 0 || fstatvfs(fd, &fs) < 0)
		return err_sys(e, "cannot stat /%.200s", clean);
	if (!S_ISDIR(st.st_mode))
		return err_set(e, -EINVAL, "extraction point is not a directory");
	if (fs.f_flag & ST_RDONLY)
		return err_set(e, -EPERM, "%s is marked read-only",
			       copy_mount_id(fd) == copy_mount_id(root) ? "container rootfs"
									: "mounted volume");
	return 0;
}

dev_t copy_dev_device(int root)
{
	auto_close int fd = path_open(root, "dev", O_PATH | O_DIRECTORY, PATH_NO_LINKS);
	struct stat st;

	if (fd < 0 || copy_mount_id(fd) == copy_mount_id(root) || fstat(fd, &st) < 0)
		return 0;
	return st.st_dev;
}

/* Reads a regular file. Anything else counts as empty, and a device is not even opened. */
static int copy_file_read(int root, const char *path, struct buf *ret, struct err *e)
{
	auto_close int examined = copy_path_open(root, path, 0, NULL), fd = -1;
	struct stat st;
	int rc;

	if (examined == -ENOENT || examined == -EINVAL)
		return 0;
	if (examined < 0 || fstat(examined, &st) < 0)
		return err_code(e, examined < 0 ? examined : -errno,
				"cannot open the container's /%s", path);
	if (!S_ISREG(st.st_mode))
		return 0;
	fd = tar_reopen(examined);
	rc = fd < 0 ? fd : file_read_fd(fd, ret);
	return rc < 0 ? err_code(e, rc, "cannot read the container's /%s", path) : 0;
}

int copy_user_resolve(int root, const char *user, int64_t *ret_uid, int64_t *ret_gid, struct err *e)
{
	auto_buf passwd = BUF_INIT(LIMIT_PASSWD);
	auto_buf group = BUF_INIT(LIMIT_PASSWD);
	struct user_info info;
	int rc = copy_file_read(root, "etc/passwd", &passwd, e);

	if (rc == 0)
		rc = copy_file_read(root, "etc/group", &group, e);
	if (rc < 0)
		return rc;
	if (user_resolve_text(passwd.p, passwd.len, group.p, group.len, user, NULL, &info, e) < 0)
		return e->code = -EINVAL;
	*ret_uid = info.uid;
	*ret_gid = info.gid;
	user_info_done(&info);
	return 0;
}
