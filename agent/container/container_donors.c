/*
 * The containers whose namespaces or volumes another container uses. See container_donors.h.
 */
#include "agent/container/container_donors.h"

#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/container/spec/container_spec.h"
#include "agent/container/state/container_live.h"

/* Does not return -ENOENT, which makes clients pull the image. */
static int donor_find(struct engine *engine, const char *ref, const char *field,
		      struct container **ret, struct err *err)
{
	if (engine_container_find(engine, ref, ret, NULL) < 0)
		return err_set(err, -EINVAL, "invalid HostConfig.%s: No such container: %.255s",
			       field, ref);
	return 0;
}

/* Inherits the mounts for one "NAME[:ro|:rw]". */
static int donor_mounts_inherit(struct engine *engine, struct container *c, const char *text,
				struct err *err)
{
	size_t n = strcspn(text, ":");
	auto_free char *ref = xstrndup(text, n);
	const char *mode = text[n] ? text + n + 1 : "rw";
	struct container *donor;
	bool rw;
	int rc;

	if (!n)
		return err_set(err, -EINVAL, "malformed volumes-from specification: %.255s", text);
	rc = container_inherit_mode_read(mode, &rw, err);
	if (rc == 0)
		rc = donor_find(engine, ref, "VolumesFrom", &donor, err);
	if (rc == 0)
		container_mounts_inherit(c, donor, rw);
	return rc;
}

int container_donors_resolve(struct engine *engine, struct container *c, struct err *err)
{
	static const char *const fields[] = {"PidMode", "IpcMode", "UTSMode"};
	char **const modes[] = {&c->host.pid_mode, &c->host.ipc_mode, &c->host.uts_mode};
	int rc = 0;

	for (enum namespace_kind kind = 0; kind < NAMESPACE_KINDS; kind++) {
		const char *ref = namespace_donor(&c->host, kind);
		struct container *donor;

		if (!ref)
			continue;
		rc = donor_find(engine, ref, fields[kind], &donor, err);
		if (rc < 0)
			return rc;
		free(*modes[kind]);
		*modes[kind] = xasprintf(NAMESPACE_MODE_DONOR "%s", donor->id);
	}
	for (size_t i = 0; rc == 0 && i < c->host.volumes_from.n; i++)
		rc = donor_mounts_inherit(engine, c, c->host.volumes_from.v[i], err);
	return rc;
}

static int donor_namespace_open(const struct container *donor, const char *name, int *ret,
				struct err *err)
{
	auto_free char *path = xasprintf("/proc/%lld/ns/%s", (long long)donor->pid, name);
	auto_close int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct pollfd exited = {.fd = donor->live->pidfd, .events = POLLIN};

	if (fd < 0 && errno != ENOENT)
		return err_sys(err, "cannot open the %s namespace of container %s", name,
			       donor->name);
	/* If the process is still alive after the open, its PID cannot have been reused. */
	if (fd < 0 || exited.fd < 0 || poll(&exited, 1, 0) != 0)
		return err_set(err, -ESRCH,
			       "cannot join the %s namespace of container %s: it is not running",
			       name, donor->name);
	*ret = TAKE_FD(fd);
	return 0;
}

int donor_open(const struct container *donor, enum namespace_kind kind, struct donor_fds *fds,
	       struct err *err)
{
	if (kind == NAMESPACE_IPC) {
		int rc;

		if (!namespace_is_shared(&donor->host, kind) &&
		    strcmp(str_or_empty(donor->host.ipc_mode), "shareable") != 0)
			return err_set(err, -EINVAL,
				       "failed to join IPC namespace: container %s: non-shareable "
				       "IPC (hint: use IpcMode:shareable for the donor container)",
				       donor->name);
		rc = donor_namespace_open(donor, "mnt", &fds->shm, err);
		if (rc < 0)
			return rc;
	}
	return donor_namespace_open(donor, namespace_name(kind), &fds->namespaces[kind], err);
}

int donor_user_open(const struct container *donor, struct donor_fds *fds, struct err *err)
{
	auto_close int earlier = TAKE_FD(fds->user);
	struct stat a, b;
	int rc = donor_namespace_open(donor, "user", &fds->user, err);

	if (rc < 0 || earlier < 0)
		return rc;
	if (fstat(earlier, &a) < 0 || fstat(fds->user, &b) < 0 || a.st_ino != b.st_ino)
		return err_set(err, -EINVAL,
			       "cannot join the namespaces of both %s and a container in another "
			       "user namespace; join only one, or use --userns=host",
			       donor->name);
	return 0;
}

void donor_fds_done(struct donor_fds *fds)
{
	for (size_t i = 0; i < ARRAY_LEN(fds->namespaces); i++)
		fd_close_at(&fds->namespaces[i]);
	fd_close_at(&fds->shm);
	fd_close_at(&fds->user);
}
