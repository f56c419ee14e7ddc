/*
 * User namespaces.
 *
 * This file writes ID maps, directly or through the shadow package's helpers. See userns.h.
 */
#include "runtime/container/userns.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/capability.h>
#include <linux/sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/file.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "base/spawn.h"

#define MAP_LINE 40 /* maximum bytes per line of a map */

static int write_proc(pid_t pid, const char *file, const char *text)
{
	char path[64];
	auto_close int fd = -1;
	size_t n = strlen(text);

	snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, file);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	return write(fd, text, n) == (ssize_t)n ? 0 : -errno;
}

/* Returns true if the map holds only `id`, the one map that a non-root user may write. */
static bool is_own(const struct spec_id_maps *l, uint32_t id)
{
	return l->n == 1 && l->v[0].size == 1 && l->v[0].host_id == id;
}

/* Runs one of the shadow package's setuid helpers: newuidmap PID INSIDE OUTSIDE COUNT ... */
static int run_helper(const char *program, pid_t pid, const struct spec_id_maps *l, struct err *e)
{
	auto_free const char **argv = xcalloc(l->n * 3 + 3, sizeof(*argv));
	auto_buf numbers = BUF_INIT((LIMIT_ID_MAPS + 1) * MAP_LINE);
	const struct spawn s = {.argv = argv, .stdio = {SPAWN_KEEP, SPAWN_KEEP, SPAWN_KEEP}};
	size_t n = 0;

	buf_addf(&numbers, "%d", (int)pid);
	for (size_t i = 0; i < l->n; i++)
		buf_addf(&numbers, " %" PRId64 " %" PRId64 " %" PRId64, l->v[i].container_id,
			 l->v[i].host_id, l->v[i].size);
	argv[n++] = program;
	for (char *rest = numbers.p; rest;)
		argv[n++] = strsep(&rest, " ");
	if (numbers.failed || spawn_run(&s, SPAWN_NO_TIMEOUT, NULL, NULL) != 0)
		return err_set(e, -EPERM,
			       "%s rejected the ID maps of the user namespace; check /etc/subuid "
			       "and /etc/subgid",
			       program);
	return 0;
}

static int write_map(pid_t pid, const char *file, const struct spec_id_maps *l, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_ID_MAPS * MAP_LINE);
	int rc;

	for (size_t i = 0; i < l->n; i++)
		buf_addf(&text, "%" PRId64 " %" PRId64 " %" PRId64 "\n", l->v[i].container_id,
			 l->v[i].host_id, l->v[i].size);
	rc = write_proc(pid, file, buf_text(&text));
	return rc < 0 ? err_code(e, rc, "cannot write the %s of the user namespace", file) : 0;
}

int userns_write_maps(pid_t pid, const struct spec_id_maps *uids, const struct spec_id_maps *gids,
		      struct err *e)
{
	bool root = geteuid() == 0;
	int rc;

	if (root || is_own(uids, geteuid()))
		rc = write_map(pid, "uid_map", uids, e);
	else
		rc = run_helper("newuidmap", pid, uids, e);
	if (rc < 0)
		return rc;
	if (!root && is_own(gids, getegid())) {
		/* The kernel requires this first, because dropping a group can grant access. */
		rc = write_proc(pid, "setgroups", "deny");
		return rc < 0 ? err_code(e, rc, "cannot deny setgroups")
			      : write_map(pid, "gid_map", gids, e);
	}
	return root ? write_map(pid, "gid_map", gids, e) : run_helper("newgidmap", pid, gids, e);
}

int userns_create(const struct spec_id_maps *uids, const struct spec_id_maps *gids, struct err *e)
{
	/* With a copy of the descriptor table, the child would keep other threads' files open. */
	struct clone_args args = {.flags = CLONE_NEWUSER | CLONE_FILES, .exit_signal = SIGCHLD};
	pid_t parent = getpid();
	pid_t pid = (pid_t)syscall(SYS_clone3, &args, sizeof(args));
	char path[64];
	int rc, fd = -1;

	if (pid == 0) {
		(void)prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0);
		while (getppid() == parent) /* it may have died before the prctl() */
			pause();
		_exit(0);
	}
	if (pid < 0)
		return err_sys(e, "cannot create a user namespace");
	rc = userns_write_maps(pid, uids, gids, e);
	if (rc == 0) {
		snprintf(path, sizeof(path), "/proc/%d/ns/user", (int)pid);
		fd = open(path, O_RDONLY | O_CLOEXEC);
		rc = fd < 0 ? err_sys(e, "cannot open a user namespace") : 0;
	}
	(void)kill(pid, SIGKILL);
	spawn_reap(pid, SPAWN_NO_TIMEOUT);
	return rc < 0 ? rc : fd;
}

int64_t userns_host_id(const struct spec_id_maps *maps, int64_t id)
{
	for (size_t i = 0; i < maps->n; i++) {
		const struct spec_id_map *m = &maps->v[i];

		if (id >= m->container_id && id - m->container_id < m->size)
			return m->host_id + id - m->container_id;
	}
	return -1;
}

/* The change clears some effective capabilities and the dumpable flag, so both are restored. */
int userns_set_fs_ids(uid_t uid, gid_t gid, struct err *e)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct caps[_LINUX_CAPABILITY_U32S_3];
	int dumpable = prctl(PR_GET_DUMPABLE, 0, 0, 0, 0);

	if (syscall(SYS_capget, &header, caps) < 0)
		return err_sys(e, "cannot read the capabilities");
	(void)setfsgid(gid);
	(void)setfsuid(uid);
	(void)prctl(PR_SET_DUMPABLE, dumpable == 1, 0, 0, 0);
	if ((uid_t)setfsuid((uid_t)-1) != uid || (gid_t)setfsgid((gid_t)-1) != gid)
		return err_set(e, -EPERM, "cannot access files as user %u and group %u", uid, gid);
	if (syscall(SYS_capset, &header, caps) < 0)
		return err_sys(e, "cannot restore the capabilities");
	return 0;
}

void userns_reset_fs_ids(void)
{
	(void)userns_set_fs_ids(geteuid(), getegid(), NULL);
}

int userns_become_root(struct err *e)
{
	/* EPERM means that an unprivileged user wrote the map, which disables setgroups(). */
	if (syscall(SYS_setgroups, 0, NULL) < 0 && errno != EPERM)
		return err_sys(e, "cannot drop groups in the user namespace");
	if (syscall(SYS_setresgid, 0, 0, 0) < 0 || syscall(SYS_setresuid, 0, 0, 0) < 0)
		return err_sys(e, "cannot become root in the user namespace: linux.uidMappings and "
				  "gidMappings must map container ID 0");
	(void)prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0); /* the change has cleared it */
	return 0;
}

bool userns_is_unprivileged(void)
{
	auto_buf map = BUF_INIT(4096);
	unsigned long inside, outside, size;

	if (geteuid() != 0)
		return true;
	return file_read_at(AT_FDCWD, "/proc/self/uid_map", &map) == 0 &&
	       sscanf(buf_text(&map), "%lu %lu %lu", &inside, &outside, &size) == 3 &&
	       (outside != 0 || size != UINT32_MAX);
}
