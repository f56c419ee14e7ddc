/*
 * The runtime directory of a step: the shim's input, and the sources of its mounts.
 */
#include <inttypes.h>
#include <sys/stat.h>

#include "agent/build/step.h"
#include "agent/container/container_confine.h"
#include "agent/container/mounts/container_volumes.h"
#include "agent/container/mounts/layers_mount.h"
#include "agent/engine/run_dir.h"

struct step_mounts {
	struct spec spec;          /* has only mounts */
	struct engine_files files; /* borrows their data */
	size_t n_volumes;
};

static void step_mounts_done(struct step_mounts *m)
{
	spec_done(&m->spec);
	free(m->files.list.v);
}

/* Returns the path that run_dir_files() will give the file. The caller frees it. */
static char *step_file_add(const struct step *s, const struct build_mount *m,
			   struct step_mounts *all)
{
	*LIST_ADD(&all->files.list) = (struct engine_file){.target = (char *)m->target,
							   .uid = m->uid,
							   .gid = m->gid,
							   .mode = m->mode,
							   .data = m->data.p,
							   .n = m->data.n};
	return run_dir_file(s->dir, all->files.list.n - 1);
}

static void step_tmpfs_add(const struct build_mount *m, struct spec *spec)
{
	auto_free char *size = m->size ? xasprintf(",size=%" PRId64, m->size) : NULL;
	auto_free char *options =
		xasprintf("nosuid,%s%s", m->read_only ? "ro" : "rw", str_or_empty(size));

	spec_add_mount(spec, m->target, "tmpfs", "tmpfs", options);
}

/*
 * Adds a file of the host. In a user namespace, the step's SSH socket gets another owner, because
 * it is on a tmpfs, which Linux cannot map before 6.3.
 */
static int step_host_mount_add(const struct step *s, const struct build_mount *m, struct spec *spec,
			       struct err *e)
{
	struct spec_mount *added =
		spec_add_mount(spec, m->target, "bind", m->path, m->read_only ? "bind,ro" : "bind");
	int64_t uid, gid;
	struct stat st;

	if (!s->c->userns)
		return 0;
	if (lstat(m->path, &st) < 0 || !S_ISSOCK(st.st_mode)) {
		spec_strs_add(&added->options, "idmap");
		return 0;
	}
	uid = st.st_uid;
	gid = st.st_gid;
	if (id_maps_shift(s->c->userns, m->target, &uid, &gid, e) < 0)
		return -EINVAL;
	return lchown(m->path, (uid_t)uid, (gid_t)gid) < 0
		       ? err_sys(e, "cannot set the owner of %.200s", m->target)
		       : 0;
}

static int step_mount_add(const struct step *s, const struct build_mount *m,
			  struct step_mounts *all, struct err *e)
{
	const char *options = m->read_only ? "bind,ro" : "bind";
	auto_free char *source = NULL;

	switch (m->kind) {
	case BUILD_MOUNT_TMPFS:
		step_tmpfs_add(m, &all->spec);
		return 0;
	case BUILD_MOUNT_HOST:
		if (!m->subpath)
			return step_host_mount_add(s, m, &all->spec, e);
		if (layers_mount_writable(m->path, s->c->userns, m->subpath, s->dir, all->n_volumes,
					  e) < 0)
			return err_wrap(e, "cannot mount on %.200s", m->target);
		source = run_dir_volume(s->dir, all->n_volumes++);
		break;
	case BUILD_MOUNT_FILE:
		source = step_file_add(s, m, all);
		options = m->mode & 0111 ? "bind,ro,exec" : "bind,ro";
		break;
	case BUILD_MOUNT_LAYERS:
		if (layers_mount(&m->layers, s->c->userns, m->path, 0, s->dir, all->n_volumes, e) <
		    0)
			return err_wrap(e, "cannot mount on %.200s", m->target);
		source = run_dir_volume(s->dir, all->n_volumes++);
		break;
	}
	spec_add_mount(&all->spec, m->target, "bind", source, options);
	return 0;
}

static int step_mounts_add(const struct step *s, struct step_mounts *all, struct err *e)
{
	const struct build_process *p = s->process;
	int rc = 0;

	if (!p->classic) {
		const char *options = s->c->userns ? "bind,ro,idmap" : "bind,ro";

		spec_add_mount(&all->spec, "/etc/hosts", "bind", s->c->hosts_path, options);
		spec_add_mount(&all->spec, "/etc/resolv.conf", "bind", s->c->resolv_path, options);
	}
	for (size_t i = 0; rc == 0 && i < p->n_mounts; i++)
		rc = step_mount_add(s, &p->mounts[i], all, e);
	return rc;
}

static int step_write_input(const struct step *s, struct step_mounts *all, struct err *e)
{
	const struct build_process *p = s->process;
	const struct engine *engine = s->host->engine;
	auto_free char *netns =
		s->netns < 0 ? NULL : xasprintf("/proc/%d/fd/%d", getpid(), s->netns);
	const struct snapshot root = {.lowers = {p->root.lower.v, p->root.lower.n},
				      .upper = p->root.upper,
				      .work = p->root.work};
	const struct container_spec_input in = {.c = s->c,
						.snapshot = &root,
						.cgroup_parent = engine->config.cgroup_parent,
						.netns = netns,
						.dns = s->dns,
						.files_dir = s->dir,
						.mounts = all->spec.mounts.v,
						.n_mounts = all->spec.mounts.n};
	const struct build_mount variables = {
		.target = "the secret variables", .mode = 0400, .data = p->secret_env};
	struct shim_config shim;
	struct spec spec;
	int rc = container_spec_make(&in, &spec, &shim, e);

	if (rc < 0)
		return rc;
	str_set(&shim.overlay.options, p->root.options);
	shim.die_with_spawner = true;
	shim.stop_timeout = 0;
	if (p->secret_env.n)
		shim.env_file = step_file_add(s, &variables, all);
	rc = container_confine(s->c, engine->config.exec_root, &spec, &shim, e);
	if (rc == 0)
		rc = run_dir_write(s->dir, &spec, &shim, e);
	spec_done(&spec);
	shim_config_done(&shim);
	return rc;
}

int step_dir_fill(const struct step *s, struct err *e)
{
	CLEANUP(step_mounts_done) struct step_mounts all = {0};
	int rc;

	spec_init(&all.spec);
	rc = step_mounts_add(s, &all, e);
	if (rc == 0)
		rc = step_write_input(s, &all, e);
	if (rc == 0 && all.files.list.n)
		rc = run_dir_files(s->dir, &all.files, s->c->userns, e);
	return rc;
}

int step_dir_remove(const char *dir, struct err *e)
{
	return run_dir_remove(dir, e);
}
