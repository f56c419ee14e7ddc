/*
 * The input of an external OCI runtime.
 *
 * Shoal's own runtime mounts layers and looks up users itself. For another runtime, that is done
 * here, and the results go into a plain config.json. See external.h.
 */
#include <fcntl.h>
#include <sched.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/limits/container.h"
#include "runtime/container/launch/external.h"
#include "runtime/container/process/process.h"
#include "runtime/container/process/user.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/mount_foreign.h"

#define EXTERNAL_OCI_VERSION "1.0.2" /* crun before 1.14.3 rejects later versions */

/*
 * Keeps mounts below `dir` from the host. Only the mount that contains it becomes a slave, so that
 * bind mounts from elsewhere can still be shared.
 */
static int bundle_unshare(const char *dir, struct err *e)
{
	auto_free char *path = xstrdup(dir);

	if (unshare(CLONE_NEWNS) < 0)
		return err_sys(e, "cannot create a mount namespace");
	while (mount(NULL, *path ? path : "/", NULL, MS_SLAVE, NULL) < 0) {
		char *slash = strrchr(path, '/');

		if (errno != EINVAL || !slash)
			return err_sys(e, "cannot isolate %s from the host's mounts", dir);
		*slash = '\0';
	}
	return 0;
}

/* Attaches a detached mount to a directory in the working directory. */
static int bundle_attach(int fd, const char *name, struct err *e)
{
	auto_close int target = -1;
	int rc;

	if (mkdir(name, 0700) < 0 && errno != EEXIST)
		return err_sys(e, "cannot create the directory %s", name);
	target = open(name, O_PATH | O_DIRECTORY | O_CLOEXEC);
	rc = target < 0 ? -errno : mount_attach(fd, target);
	return rc < 0 ? err_code(e, rc, "cannot mount %s", name) : 0;
}

/* Replaces the mount from another container's namespace, which is /dev/shm, with a plain one. */
static int bundle_shm_mount(const struct external *x, struct spec_mount *m, struct err *e)
{
	auto_close int fd = mount_foreign_clone(mount_foreign_namespace(m), m->source, e);

	if (fd < 0)
		return fd;
	free(m->source);
	m->source = xasprintf("%s/shm", x->container);
	spec_strs_done(&m->options);
	spec_strs_add(&m->options, "bind");
	spec_strs_add(&m->options, "rprivate");
	return bundle_attach(fd, "shm", e);
}

static int bundle_mounts_adapt(const struct external *x, struct spec *s, struct err *e)
{
	for (size_t i = 0; i < s->mounts.n; i++) {
		struct spec_mount *m = &s->mounts.v[i];

		if (mount_foreign_namespace(m) && bundle_shm_mount(x, m, e) < 0)
			return e->code;
		for (size_t k = 0; k < m->options.n; k++)
			if (strcmp(m->options.v[k], "shared") == 0 ||
			    strcmp(m->options.v[k], "rshared") == 0)
				str_set(&s->linux_.rootfs_propagation, "shared");
	}
	return 0;
}

/* Resolves the user and the groups in the container's files, and sets the default HOME. */
static int bundle_user_set(int root, const struct launch *l, struct spec_process *p, struct err *e)
{
	auto_free const char **groups = spec_strs_vector(l->groups);
	struct user_info user;
	int rc = user_resolve(root, l->user, groups, &user, e);

	if (rc < 0)
		return rc;
	p->user.uid = user.uid;
	p->user.gid = user.gid;
	for (size_t i = 0; i < user.additional_gids.n; i++)
		spec_u32s_add(&p->user.additional_gids, user.additional_gids.v[i]);
	if (!process_getenv(&p->env, "HOME")) {
		auto_free char *home = xasprintf("HOME=%s", user.home);

		spec_strs_add(&p->env, home);
	}
	user_info_done(&user);
	return 0;
}

static int bundle_file_write(const char *path, const struct buf *text, struct err *e)
{
	int rc = buf_status(text);

	if (rc == 0)
		rc = file_write_unsynced(AT_FDCWD, path, text->p, text->len, 0600);
	return rc < 0 ? err_code(e, rc, "cannot write %s", path) : 0;
}

int external_bundle_write(const struct external *x, const struct launch *l, struct spec *spec,
			  struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);
	auto_close int root = -1;

	if (bundle_unshare(x->container, e) < 0)
		return e->code;
	root = mount_overlay(l->layers, e);
	if (root < 0)
		return root;
	if (bundle_attach(root, "rootfs", e) < 0 || bundle_mounts_adapt(x, spec, e) < 0 ||
	    bundle_user_set(root, l, &spec->process, e) < 0 || dir_make("bundle", 0700, e) < 0)
		return e->code;
	str_set(&spec->oci_version, EXTERNAL_OCI_VERSION);
	if (spec->domainname) /* that version has no such property */
		spec_pairs_add(&spec->linux_.sysctl, "kernel.domainname", spec->domainname);
	str_set(&spec->domainname, NULL);
	(void)spec_write(spec, &text);
	return bundle_file_write("bundle/config.json", &text, e);
}

/* Opens the root as the container's shim sees it. A sandboxed process has a different one. */
static int bundle_root_open(const struct external *x, struct err *e)
{
	auto_free char *file = xasprintf("%s/shim.pid", x->container), *path = NULL;
	auto_buf pid = BUF_INIT(64);
	int fd;

	if (file_read_at(AT_FDCWD, file, &pid) < 0)
		return err_set(e, -ESRCH, "the container has stopped");
	path = xasprintf("/proc/%ld/root%s/rootfs", strtol(buf_text(&pid), NULL, 10), x->container);
	fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	return fd < 0 ? err_sys(e, "cannot open the container's root") : fd;
}

int external_process_write(const struct external *x, const struct launch *l, struct spec *spec,
			   struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);
	auto_close int root = bundle_root_open(x, e);
	int rc = root < 0 ? root : bundle_user_set(root, l, &spec->process, e);

	if (rc < 0)
		return rc;
	(void)spec_process_write(&spec->process, &text);
	return bundle_file_write("process.json", &text, e);
}
