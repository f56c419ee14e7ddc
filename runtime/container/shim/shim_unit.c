/*
 * The systemd unit of the processes that outlive the daemon. See shim_unit.h.
 */
#include "runtime/container/shim/shim_unit.h"

#include <fcntl.h>
#include <linux/sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>

#include "base/file.h"
#include "base/mem.h"
#include "runtime/container/cgroup/cgroup.h"

#define VARIABLE "SHOAL_UNIT_CGROUP"
#define DAEMON_UNIT "/shoald.service\n"
#define OWN_CGROUPS_MAX 16384 /* bytes of /proc/self/cgroup */
#define PIDS_MAX (4u << 20)   /* bytes of process IDs */
#define ADOPT_ROUNDS 8        /* a process can fork while the others are being moved */

static char *unit_entry;  /* in the daemon */
static bool unit_entered; /* in a shim */

/* Returns the cgroup that contains shoald.service, or NULL if the caller is not in that service. */
static char *daemon_slice(void)
{
	auto_buf text = BUF_INIT(OWN_CGROUPS_MAX);
	const char *end, *line;

	if (file_read_at(AT_FDCWD, "/proc/self/cgroup", &text) < 0)
		return NULL;
	end = strstr(buf_text(&text), DAEMON_UNIT);
	if (!end)
		return NULL;
	line = memrchr(text.p, '\n', (size_t)(end - text.p));
	line = strchr(line ? line : text.p, '/');
	return xstrndup(line, (size_t)(end - line));
}

/* Returns whether the process has been moved in at least one hierarchy. */
static bool process_move(const struct cgroup *to, pid_t pid)
{
	char text[16];
	int n = snprintf(text, sizeof text, "%d", (int)pid);
	bool moved = false;

	for (int h = 0; h < CGROUP_HIERARCHIES; h++) {
		auto_close int fd =
			to->dir[h] < 0 ? -1
				       : openat(to->dir[h], "cgroup.procs", O_WRONLY | O_CLOEXEC);

		moved |= fd >= 0 && file_write_fd(fd, text, (size_t)n) == 0;
	}
	return moved;
}

/* Moves all processes but the caller and its parent, and returns their number. */
static int others_move(const struct cgroup *from, const struct cgroup *to)
{
	auto_buf pids = BUF_INIT(PIDS_MAX);
	int moved = 0;

	(void)cgroup_pids(from, &pids);
	for (size_t at = 0; at + sizeof(pid_t) <= pids.len; at += sizeof(pid_t)) {
		pid_t pid;

		memcpy(&pid, pids.p + at, sizeof pid);
		moved += pid > 0 && pid != getpid() && pid != getppid() && process_move(to, pid);
	}
	return moved;
}

int shim_unit_adopt(struct err *e)
{
	auto_free char *slice = daemon_slice();
	auto_free char *own = slice ? xasprintf("%s/shoald.service", slice) : NULL;
	auto_free char *path = slice ? xasprintf("%s/" SHIM_UNIT, slice) : NULL;
	struct cgroup from, to;
	int total = 0;

	if (!slice)
		return 0;
	if (cgroup_open(CGROUP_ROOT, path, &to, e) < 0)
		return -ENOENT;
	unit_entry = xasprintf(VARIABLE "=%s", path);
	if (cgroup_open(CGROUP_ROOT, own, &from, NULL) == 0) {
		for (int round = 0, moved = 1; moved && round < ADOPT_ROUNDS; round++) {
			moved = others_move(&from, &to);
			total += moved;
		}
		cgroup_done(&from);
	}
	cgroup_done(&to);
	return total;
}

const char *shim_unit_env(void)
{
	return unit_entry;
}

/* Opens the unit's cgroup, and keeps its name from the programs that the caller runs. */
static bool unit_open(struct cgroup *ret)
{
	const char *path = getenv(VARIABLE);
	bool found = path && cgroup_open(CGROUP_ROOT, path, ret, NULL) == 0;

	if (path)
		(void)unsetenv(VARIABLE);
	return found;
}

pid_t shim_unit_fork(void)
{
	struct clone_args args = {.flags = CLONE_INTO_CGROUP, .exit_signal = SIGCHLD};
	struct cgroup unit;
	pid_t pid = -1;

	if (!unit_open(&unit))
		return fork();
	unit_entered = true;
	/* Moving a process on v2 would add an RCU grace period to the start of each container. */
	if (unit.dir[CGROUP_UNIFIED] >= 0) {
		args.cgroup = (uint64_t)unit.dir[CGROUP_UNIFIED];
		pid = (pid_t)syscall(SYS_clone3, &args, sizeof args);
	}
	if (pid >= 0)
		fd_close_at(&unit.dir[CGROUP_UNIFIED]);
	else
		pid = fork();
	if (pid == 0)
		(void)cgroup_join_self(&unit, NULL);
	cgroup_done(&unit);
	return pid;
}

bool shim_unit_is_entered(void)
{
	return unit_entered;
}

void shim_unit_join(void)
{
	struct cgroup unit;

	if (!unit_open(&unit))
		return;
	(void)cgroup_join_self(&unit, NULL);
	cgroup_done(&unit);
}
