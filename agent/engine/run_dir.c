/*
 * Writes and reads runtime directories.
 *
 * The shim's configuration is read back as the basis for each exec. See run_dir.h.
 */
#include <dirent.h>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/engine/run_dir.h"
#include "base/file.h"
#include "base/crypt/secret_memory.h"
#include "base/fs/lookup.h"
#include "base/limits/container.h"
#include "model/host/userns.h"
#include "runtime/container/root/memory_mount.h"

static int write_file(const char *dir, const char *name, const struct buf *b, struct err *e)
{
	auto_free char *path = xasprintf("%s/%s", dir, name);
	auto_close int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
	int rc = fd < 0 ? -errno : file_write_fd(fd, b->p, b->len);

	return rc < 0 ? err_code(e, rc, "cannot write %s", path) : 0;
}

int run_dir_write(const char *dir, const struct spec *spec, const struct shim_config *shim,
		  struct err *e)
{
	auto_buf config = BUF_INIT(LIMIT_SPEC_JSON);
	auto_buf second = BUF_INIT(LIMIT_SPEC_JSON);
	int rc = dir_make(dir, 0700, e);

	if (rc < 0)
		return rc;
	if (spec_write(spec, &config) < 0 || shim_config_write(shim, &second) < 0)
		return err_set(e, -EMSGSIZE, "the container's configuration is too large");
	rc = write_file(dir, "config.json", &config, e);
	return rc == 0 ? write_file(dir, "shim.json", &second, e) : rc;
}

static int run_dir_read_file(const char *dir, const char *name, struct buf *ret, struct err *e)
{
	auto_free char *path = xasprintf("%s/%s", dir, name);
	int rc = file_read_at(AT_FDCWD, path, ret);

	return rc < 0 ? err_code(e, rc, "cannot read %s", path) : 0;
}

int run_dir_read(const char *dir, struct spec *spec, struct shim_config *shim, struct err *e)
{
	auto_buf config = BUF_INIT(LIMIT_SPEC_JSON);
	auto_buf second = BUF_INIT(LIMIT_SPEC_JSON);
	int rc = run_dir_read_file(dir, "config.json", &config, e);

	if (rc < 0)
		return rc;
	rc = run_dir_read_file(dir, "shim.json", &second, e);
	if (rc < 0)
		return rc;
	rc = spec_parse(buf_text(&config), config.len, SPEC_STRICT, spec, e);
	if (rc < 0)
		return rc;
	rc = shim_config_parse(buf_text(&second), second.len, shim, e);
	if (rc < 0)
		spec_done(spec);
	return rc;
}

/* ---- Secrets and configs ---- */

#define FILES_DIR "files"

void engine_files_free(struct engine_files *f)
{
	if (!f)
		return;
	LIST_EACH (file, &f->list) {
		secret_free(file->data, file->n);
		free(file->target);
	}
	secret_free(f->env, f->env_bytes);
	free(f->list.v);
	free(f);
}

char *run_dir_file(const char *dir, size_t index)
{
	return xasprintf("%s/" FILES_DIR "/%zu", dir, index);
}

static int run_dir_place(const char *dir, size_t index, const struct engine_file *f,
			 const struct id_maps *userns, struct err *e)
{
	auto_free char *path = run_dir_file(dir, index);
	auto_close int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
	int rc = fd < 0 ? -errno : file_write_fd(fd, f->data, f->n);
	int64_t uid = f->uid, gid = f->gid;

	if (rc == 0 && id_maps_shift(userns, f->target, &uid, &gid, e) < 0)
		return -EINVAL;
	if (rc == 0 && (fchown(fd, (uid_t)uid, (gid_t)gid) < 0 || fchmod(fd, f->mode) < 0))
		rc = -errno;
	return rc < 0 ? err_code(e, rc, "cannot write %s", f->target) : 0;
}

int run_dir_files(const char *dir, const struct engine_files *files, const struct id_maps *userns,
		  struct err *e)
{
	auto_free char *memory = xasprintf("%s/" FILES_DIR, dir);
	bool executable = false;
	const struct engine_file env = {.target = (char *)"the secret variables",
					.mode = 0400,
					.data = files->env,
					.n = files->env_bytes};
	size_t bytes = env.n;
	int rc;

	LIST_EACH (f, &files->list) {
		bytes += f->n;
		executable = executable || (f->mode & 0111);
	}
	rc = memory_mount(memory, bytes, files->list.n + (env.n > 0), e);
	/* A bind mount keeps the noexec of its source, which would stop a script. */
	if (rc == 0 && executable &&
	    mount(NULL, memory, NULL, MS_REMOUNT | MS_BIND | MS_NOSUID | MS_NODEV, NULL) < 0)
		rc = err_sys(e, "cannot allow execution in %s", memory);
	for (size_t i = 0; rc == 0 && i < files->list.n; i++)
		rc = run_dir_place(dir, i, &files->list.v[i], userns, e);
	return rc == 0 && env.n ? run_dir_place(dir, files->list.n, &env, NULL, e) : rc;
}

int run_dir_volumes_unmount(const char *dir, struct err *e)
{
	auto_free char *parent = xasprintf("%s/" RUN_DIR_VOLUMES, dir);
	DIR *entries = opendir(parent);
	const struct dirent *d;
	int rc = 0, error = 0;

	if (!entries)
		return errno == ENOENT ? 0 : err_sys(e, "cannot read %s", parent);
	while (rc == 0 && (d = dir_next(entries, &error))) {
		auto_free char *path = xasprintf("%s/%s", parent, d->d_name);

		while (umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW) == 0)
			;
		if (errno != EINVAL && errno != ENOENT)
			rc = err_sys(e, "cannot unmount %s", path);
	}
	closedir(entries);
	return error ? err_code(e, error, "cannot read %s", parent) : rc;
}

int run_dir_remove(const char *dir, struct err *e)
{
	auto_free char *memory = xasprintf("%s/" FILES_DIR, dir);
	int rc = run_dir_volumes_unmount(dir, e);

	if (rc == 0)
		rc = memory_unmount(memory, e);
	return rc == 0 ? dir_remove(AT_FDCWD, dir, e) : rc;
}

char *run_dir_volume(const char *dir, size_t index)
{
	return xasprintf("%s/" RUN_DIR_VOLUMES "/%zu", dir, index);
}
