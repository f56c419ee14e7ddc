/*
 * Mounting the daemon's new API sockets into running containers. See engine_sockets.h.
 *
 * This needs nothing from the previous daemon or from the shims, so it also works after a crash and
 * for the containers of older releases.
 */
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "agent/container/spec/userns_spec.h"
#include "agent/container/state/container_op.h"
#include "agent/engine/engine_running.h"
#include "agent/engine/engine_sockets.h"
#include "agent/volume/mount_call.h"
#include "base/log.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/path.h"

struct socket_mount {
	char *source, *destination;
	bool rw;
	int fd; /* the new, detached mount; -1 if the source is not an API socket */
};

struct remount {
	struct op op;
	struct job job;
	struct strs paths;
	LIST_OF(struct socket_mount) mounts;
	int pidfd;
	struct id_maps *userns; /* set if the container's bind mounts are ID-mapped */
};

static bool is_api_socket(int fd, const struct strs *paths)
{
	struct stat given, own;

	if (fstat(fd, &given) < 0)
		return false;
	STRS_EACH (path, paths)
		if (stat(path, &own) == 0 && own.st_dev == given.st_dev &&
		    own.st_ino == given.st_ino)
			return true;
	return false;
}

static int socket_map(int fd, const struct id_maps *userns)
{
	CLEANUP(mount_idmap_done) struct mount_idmap idmap = MOUNT_IDMAP_INIT;
	int rc = userns_idmap_open(userns, &idmap, NULL);

	return rc < 0 ? rc : mount_set_idmap(fd, idmap.userns, false);
}

/* Sets m->fd if the source is an API socket. Returns 1 if it is, 0 if not, or -errno. */
static int socket_clone(struct socket_mount *m, const struct remount *r)
{
	auto_close int source =
		mount_probe(m->source, NULL) < 0 ? -1 : open(m->source, O_PATH | O_CLOEXEC);
	int rc;

	if (source < 0 || !is_api_socket(source, &r->paths))
		return 0;
	rc = mount_clone_fd(source, false);
	if (rc < 0)
		return rc;
	m->fd = rc;
	rc = mount_set(m->fd, m->rw ? 0 : MOUNT_ATTR_RDONLY, 0, MS_PRIVATE, false);
	if (rc == 0 && r->userns)
		rc = socket_map(m->fd, r->userns);
	return rc < 0 ? rc : 1;
}

/*
 * Unmounts a deleted socket, because the kernel mounts nothing on top of a deleted file. The
 * working directory must be the thread's "fd" directory in the host's /proc.
 */
static int socket_detach(int root, const char *destination)
{
	auto_close int old = path_open(root, destination, O_PATH, 0);
	char name[16];
	struct stat st;

	if (old < 0)
		return old;
	if (fstat(old, &st) < 0)
		return -errno;
	if (!S_ISSOCK(st.st_mode) || st.st_nlink > 0)
		return 0;
	(void)snprintf(name, sizeof name, "%d", old);
	return umount2(name, MNT_DETACH) < 0 ? -errno : 0;
}

/*
 * Mounts the socket unless something is mounted at the destination. This also repairs the work of a
 * daemon that was killed after socket_detach().
 */
static int socket_attach(int root, const struct socket_mount *m)
{
	auto_close int target = path_open(root, m->destination, O_PATH, 0);
	struct statx st;

	if (target < 0)
		return target;
	if (statx(target, "", AT_EMPTY_PATH, STATX_TYPE, &st) < 0)
		return -errno;
	if (st.stx_attributes & STATX_ATTR_MOUNT_ROOT)
		return 0;
	return mount_attach(m->fd, target);
}

/* Moves the calling thread into the container's mount namespace for good. */
static int sockets_replace(const struct remount *r, struct err *e)
{
	auto_close int fds = open("/proc/thread-self/fd", O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int root = -1;

	if (fds < 0 || unshare(CLONE_FS) < 0 || setns(r->pidfd, CLONE_NEWNS) < 0)
		return err_sys(e, "cannot enter its mount namespace");
	root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (root < 0 || fchdir(fds) < 0)
		return err_sys(e, "cannot open its root directory");
	LIST_EACH (m, &r->mounts) {
		int rc = m->fd < 0 ? 0 : socket_detach(root, m->destination);

		if (rc == 0 && m->fd >= 0)
			rc = socket_attach(root, m);
		if (rc < 0)
			return err_code(e, rc, "cannot replace %s", m->destination);
	}
	return 0;
}

static void remount_run(struct job *j)
{
	struct remount *r = container_of(j, struct remount, job);
	bool any = false;

	LIST_EACH (m, &r->mounts) {
		int rc = socket_clone(m, r);

		if (rc < 0) {
			j->status = err_code(&j->err, rc, "cannot mount %s", m->source);
			return;
		}
		any |= rc > 0;
	}
	j->status = any ? sockets_replace(r, &j->err) : 0;
}

static void remount_done(struct job *j)
{
	struct remount *r = container_of(j, struct remount, job);

	if (j->status < 0 && j->status != -ESRCH)
		log_warn("cannot mount the new API socket into container %s: %s; restart the "
			 "container",
			 r->op.live->c->name, err_text(&j->err));
	op_end(&r->op, 0, NULL);
}

static void remount_op(struct op *op)
{
	struct remount *r = container_of(op, struct remount, op);

	if (op->live->pidfd < 0) { /* it is not running */
		op_end(op, 0, NULL);
		return;
	}
	r->pidfd = fcntl(op->live->pidfd, F_DUPFD_CLOEXEC, 0);
	/* A thread of the pool must not change its namespace. */
	r->job = (struct job){.run = remount_run, .done = remount_done};
	engine_mount_job_start(op->live->engine, &r->job, op->live->c->id);
}

static void remount_free(struct op *op)
{
	struct remount *r = container_of(op, struct remount, op);

	LIST_EACH (m, &r->mounts) {
		free(m->source);
		free(m->destination);
		fd_close_at(&m->fd);
	}
	free(r->mounts.v);
	table_free(&id_maps_table, r->userns);
	strs_done(&r->paths);
	fd_close_at(&r->pidfd);
}

/* Checks only the name, so that no container waits for the file systems of other bind mounts. */
static bool may_be_api_socket(const struct container_mount *m, const struct strs *paths)
{
	return strcmp(m->type, "bind") == 0 &&
	       (strstr(basename(m->source), "sock") || strs_has(paths, m->source));
}

static void remount_queue(struct container *c, const struct strs *paths)
{
	struct remount r = {.op = {.run = remount_op, .free = remount_free}, .pidfd = -1};

	LIST_EACH (m, &c->mounts)
		if (may_be_api_socket(m, paths))
			*LIST_ADD(&r.mounts) = (struct socket_mount){
				xstrdup(m->source), xstrdup(m->destination), m->rw, -1};
	if (!r.mounts.n)
		return;
	STRS_EACH (path, paths)
		strs_add(&r.paths, path);
	if (userns_maps_binds(c))
		r.userns = table_dup(&id_maps_table, c->userns);
	op_queue(c->live, xmemdup(&r, sizeof r), NULL, NULL);
}

void engine_sockets_remount(struct engine *engine, const struct strs *paths)
{
	size_t n;
	auto_free struct container **all = engine_running_containers(engine, &n);

	for (size_t i = 0; i < n; i++)
		if (all[i]->status == CONTAINER_RUNNING)
			remount_queue(all[i], paths);
}
