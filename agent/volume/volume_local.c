/*
 * The "local" volume driver. See volume_local.h.
 */
#include "agent/volume/volume_local.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/volume/volume_quota.h"
#include "base/file.h"
#include "base/id.h"
#include "base/limits/daemon.h"
#include "base/limits/ids.h"
#include "base/limits/volume.h"
#include "base/parse.h"
#include "model/swarm/mount.h"
#include "runtime/container/root/mount.h"

#define PART ".part-"

/* Checking and mounting must be atomic, because two containers may start with a volume at once. */
static pthread_mutex_t mount_lock = PTHREAD_MUTEX_INITIALIZER;

int volume_name_check(const char *name, struct err *e)
{
	size_t n = strlen(name);
	bool ok = n >= 2 && n <= LIMIT_VOLUME_NAME && isalnum((unsigned char)name[0]);

	for (size_t i = 0; ok && i < n; i++)
		ok = isalnum((unsigned char)name[i]) || strchr("_.-", name[i]);
	if (ok)
		return 0;
	return err_set(e, -EINVAL,
		       "\"%.255s\" includes invalid characters for a local volume name, only "
		       "[a-zA-Z0-9][a-zA-Z0-9_.-] are allowed; to mount a host directory, use an "
		       "absolute path",
		       name);
}

int volume_read(const char *dir, struct volume *ret)
{
	auto_free char *about = xasprintf("%s/" VOLUME_ABOUT, dir);
	auto_buf text = BUF_INIT(LIMIT_JSON_BODY);
	int rc = file_read_at(AT_FDCWD, about, &text);

	*ret = (struct volume){0};
	if (rc == 0)
		rc = json_read(&volume_table, (const char *)text.p, text.len, ret, NULL);
	if (rc < 0) {
		table_done(&volume_table, ret);
		*ret = (struct volume){0};
	}
	return rc;
}

/* Returns a temporary path for creating or removing a volume. It is not a valid volume name. */
static char *part_path(const char *root)
{
	char id[ID_HOST_LEN + 1];

	id_host(id);
	return xasprintf("%s/" PART "%s", root, id);
}

void volume_parts(const char *root, struct strs *ret)
{
	DIR *dir = opendir(root);
	const struct dirent *d;

	while (dir && (d = readdir(dir)))
		if (strncmp(d->d_name, PART, strlen(PART)) == 0) {
			auto_free char *path = xasprintf("%s/%s", root, d->d_name);

			strs_add(ret, path);
		}
	if (dir)
		closedir(dir);
}

/* Applies the option "size" to the volume's data. As in Docker, 0 means no limit. */
static int size_apply(const char *data, const struct strmap *options, struct err *e)
{
	const char *size = strmap_get(options, "size");
	int64_t bytes = 0;

	if (!size || size_parse(size, SIZE_DECIMAL, &bytes) < 0 || !bytes)
		return 0;
	if (strmap_get(options, "device"))
		return err_set(e, -EINVAL,
			       "the option size cannot limit a mounted device: remove it, or for a "
			       "tmpfs use o=size=%.32s",
			       size);
	return volume_quota_set(data, (uint64_t)bytes, e);
}

static int folder_fill(const char *dir, const struct volume *v, struct err *e)
{
	auto_free char *data = xasprintf("%s/_data", dir);
	auto_free char *about = xasprintf("%s/" VOLUME_ABOUT, dir);
	auto_buf text = BUF_INIT(LIMIT_JSON_BODY);
	int rc = dir_make(data, 0755, e);

	if (rc == 0)
		rc = size_apply(data, &v->options, e);
	if (rc < 0)
		return rc;
	(void)json_write(&volume_table, v, &text);
	rc = buf_status(&text);
	if (rc == 0)
		rc = file_write_atomic(AT_FDCWD, about, text.p, text.len, 0600);
	return rc < 0 ? err_set(e, rc, "cannot write %s: %s", about, strerror(-rc)) : 0;
}

/* Makes the creation or removal of a volume's directory durable. */
static int root_sync(const char *root, struct err *e)
{
	auto_close int fd = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 || fsync(fd) < 0 ? err_sys(e, "cannot sync %s", root) : 0;
}

int volume_make(const char *root, const struct volume *v, struct err *e)
{
	auto_free char *dir = xasprintf("%s/%s", root, v->name);
	auto_free char *data = xasprintf("%s/_data", dir);
	auto_free char *part = part_path(root);
	int rc;

	if (access(data, F_OK) == 0)
		return 0;
	rc = volume_options_check(&v->options, e);
	if (rc == 0)
		rc = folder_fill(part, v, e);
	if (rc == 0 && rename(part, dir) == 0) {
		rc = root_sync(root, e);
		return rc < 0 ? rc : 1;
	}
	(void)dir_remove(AT_FDCWD, part, NULL);
	/* Another thread has just created the volume, or its directory exists without _data. */
	if (rc < 0 || access(data, F_OK) == 0)
		return rc;
	rc = folder_fill(dir, v, e);
	return rc < 0 ? rc : 1;
}

int volume_remove(const char *root, const char *name, struct err *e)
{
	auto_free char *dir = xasprintf("%s/%s", root, name);
	auto_free char *part = part_path(root);
	int rc;

	if (rename(dir, part) < 0)
		return dir_remove(AT_FDCWD, dir, e);
	/* Power loss must not bring the volume back with some of its files missing. */
	rc = root_sync(root, e);
	if (rc == 0)
		rc = dir_remove(AT_FDCWD, part, e);
	if (rc < 0)
		(void)rename(part, dir); /* keep what is left visible */
	return rc;
}

bool volume_has_device(const char *dir)
{
	struct volume v;
	bool ret = volume_read(dir, &v) == 0 && strmap_get(&v.options, "device");

	table_done(&volume_table, &v);
	return ret;
}

static bool is_mounted(const char *path)
{
	struct statx st;

	return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &st) == 0 &&
	       (st.stx_attributes & STATX_ATTR_MOUNT_ROOT);
}

/* Returns a detached mount or -errno. As with mount(8), the type "none" is used for binds. */
static int mount_make(const struct strmap *options, struct err *e)
{
	const char *device = strmap_get(options, "device"), *type = strmap_get(options, "type");
	struct spec spec;
	struct spec_mount *m;
	struct mount_options o = {0};
	int rc, fd = -1;

	spec_init(&spec);
	m = spec_add_mount(&spec, "/", type, device, strmap_get(options, "o"));
	if (strcmp(type, "none") == 0)
		str_set(&m->type, NULL);
	rc = mount_options_parse(m, &o, e);
	if (rc == 0 && !m->type && !o.bind)
		rc = err_set(e, -EINVAL, "type \"none\" requires the bind or rbind option");
	if (rc == 0)
		rc = fd = o.bind ? mount_clone_path(device, o.recursive, e)
				 : mount_new(type, device, &o.params, 0, e);
	if (rc >= 0)
		rc = mount_set_options(fd, &o, e);
	mount_options_done(&o);
	spec_done(&spec);
	if (rc < 0 && fd >= 0)
		close(fd);
	return rc < 0 ? rc : fd;
}

static int mount_over(const char *data, const struct strmap *options, struct err *e)
{
	auto_close int target = open(data, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	auto_close int fd = -1;
	int rc;

	if (target < 0)
		return err_sys(e, "cannot open %s", data);
	fd = mount_make(options, e);
	if (fd < 0)
		return fd;
	rc = mount_attach(fd, target);
	return rc < 0 ? err_code(e, rc, "cannot mount on %s", data) : 0;
}

int volume_mount(const char *dir, struct err *e)
{
	auto_free char *data = xasprintf("%s/_data", dir);
	const char *name = strrchr(dir, '/');
	struct volume v;
	int rc = volume_read(dir, &v);

	/* Without its options, a container would write to the local disk instead of the device. */
	if (rc < 0 && rc != -ENOENT)
		return err_set(e, -EUCLEAN,
			       "%s/" VOLUME_ABOUT
			       " is damaged or unreadable: restore it from a backup, or "
			       "delete that file. The volume then keeps its local data but loses "
			       "its labels and "
			       "options, so a device or NFS share is no longer mounted",
			       dir);
	rc = size_apply(data, &v.options, e); /* a volume restored from a backup has no quota yet */
	if (rc == 0 && strmap_get(&v.options, "device")) {
		pthread_mutex_lock(&mount_lock);
		if (!is_mounted(data))
			rc = mount_over(data, &v.options, e);
		pthread_mutex_unlock(&mount_lock);
	}
	table_done(&volume_table, &v);
	return rc < 0 ? err_wrap(e, "error while mounting volume '%.255s'", name ? name + 1 : dir)
		      : 0;
}

static bool never(void *arg)
{
	(void)arg;
	return false;
}

int volume_unmount(const char *dir, struct err *e)
{
	return volume_unmount_unless(dir, never, NULL, e);
}

int volume_unmount_unless(const char *dir, bool (*needed)(void *arg), void *arg, struct err *e)
{
	auto_free char *data = xasprintf("%s/_data", dir);
	int rc;

	pthread_mutex_lock(&mount_lock);
	rc = needed(arg) ? 1 : 0;
	while (rc == 0 && is_mounted(data))
		if (umount2(data, MNT_DETACH | UMOUNT_NOFOLLOW) < 0)
			rc = err_sys(e, "cannot unmount the volume at %s", data);
	pthread_mutex_unlock(&mount_lock);
	return rc;
}
