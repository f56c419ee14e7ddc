/*
 * Building a root in a copy of an empty mount namespace.
 *
 * An init usually gets a copy of all the host's mounts, and discards it after pivot_root(). That
 * takes time for each mount and each thread of the host, and an RCU grace period. The *empty
 * namespace* is what remains of such a copy without the container's mounts, so it keeps none of the
 * host's file systems in use. An init that has one opens what it needs in the host's namespace, and
 * then attaches that in a copy of the empty one. The result is the same. See rootfs.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/spawn.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/rootfs.h"

/*
 * Unmounts everything in the caller's new namespace, and replaces `slot` with that namespace. It
 * pivots first, because pivot_root() fails if an unmount of the root would propagate.
 */
static bool namespace_clear(int slot)
{
	auto_close int self = open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC);
	auto_close int root = mount_new("tmpfs", "tmpfs", NULL, 0, NULL);

	return self >= 0 && root >= 0 && mount("", "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
	       move_mount(root, "", AT_FDCWD, "/", MOVE_MOUNT_F_EMPTY_PATH) == 0 &&
	       fchdir(root) == 0 && syscall(SYS_pivot_root, ".", ".") == 0 &&
	       umount2(".", MNT_DETACH) == 0 && umount2(".", MNT_DETACH) == 0 &&
	       dup3(self, slot, O_CLOEXEC) >= 0;
}

int rootfs_empty_create(void)
{
	auto_close int slot = open("/", O_PATH | O_CLOEXEC);
	pid_t pid = slot < 0 ? -1
			     : (pid_t)syscall(SYS_clone, CLONE_NEWNS | CLONE_FILES | SIGCHLD, NULL,
					      NULL, NULL, 0L);

	if (pid == 0)
		_exit(!namespace_clear(slot));
	return pid > 0 && spawn_wait(pid, SPAWN_NO_TIMEOUT) == 0 ? TAKE_FD(slot) : -1;
}

static size_t mounts_count(const struct spec *s, const char *type, const char *destination)
{
	size_t n = 0;

	for (const struct spec_mount *m = s->mounts.v; m < s->mounts.v + s->mounts.n; m++)
		n += !rootfs_is_bind(m) && strcmp(m->type, type) == 0 &&
		     (!destination || strcmp(m->destination, destination) == 0);
	return n;
}

/*
 * Returns whether the mounts need no path of the host after their sources are open. A directory is
 * excluded, because the host may have mounts below it that a copy of its namespace omits.
 */
static bool mounts_fit(const struct spec *s)
{
	static const char *const types[] = {"proc", "sysfs", "tmpfs", "devpts", "mqueue", "cgroup"};
	size_t fitting = 0;
	struct stat st;

	if (!mounts_count(s, "tmpfs", "/dev") || !mounts_count(s, "devpts", "/dev/pts") ||
	    mounts_count(s, "cgroup", NULL) > 1)
		return false;
	for (size_t i = 0; i < ARRAY_LEN(types); i++)
		fitting += mounts_count(s, types[i], NULL);
	for (const struct spec_mount *m = s->mounts.v; m < s->mounts.v + s->mounts.n; m++)
		fitting += rootfs_is_bind(m) && m->source && stat(m->source, &st) == 0 &&
			   S_ISREG(st.st_mode);
	return fitting == s->mounts.n;
}

static bool groups_clone(struct rootfs *r)
{
	bool wanted = !r->cgroup->v2 && mounts_count(r->spec, "cgroup", NULL), cloned = true;

	r->groups = xcalloc(CGROUP_HIERARCHIES, sizeof(*r->groups));
	for (int h = 0; h < CGROUP_HIERARCHIES; h++) {
		bool joined = wanted && h != CGROUP_UNIFIED && r->cgroup->dir[h] >= 0;

		r->groups[h] = joined ? mount_clone_fd(r->cgroup->dir[h], false) : -1;
		cloned = cloned && (!joined || r->groups[h] >= 0);
	}
	return cloned;
}

/* Opens all that the root needs from the host, as detached mounts. A failure changes nothing. */
static bool detached_open(struct rootfs *r)
{
	struct rootfs opened = *r;

	if (!r->cgroup || !r->own_cgroupns || !r->layers || !mounts_fit(r->spec))
		return false;
	opened.root = mount_overlay_try(r->layers);
	if (opened.root < 0 || rootfs_sources(&opened, NULL) < 0 || !groups_clone(&opened)) {
		rootfs_done(&opened);
		return false;
	}
	*r = opened;
	return true;
}

int rootfs_empty_enter(struct rootfs *r, int empty, struct err *e)
{
	r->from_empty = detached_open(r);
	if ((r->from_empty && setns(empty, CLONE_NEWNS) < 0) || unshare(CLONE_NEWNS) < 0)
		return err_sys(e, "cannot create the container's mount namespace");
	return 0;
}
