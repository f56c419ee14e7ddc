/*
 * The user who started this program through sudo. See sudo.h.
 *
 * The groups come from /proc too, because a release cannot load the host's NSS modules.
 */
#include "cli/provision/sudo.h"

#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/limits/provision.h"
#include "base/mem.h"

static int process_file_read(long pid, const char *name, struct buf *ret)
{
	auto_free char *path = xasprintf("/proc/%ld/%s", pid, name);

	buf_reset(ret);
	return file_read_at(AT_FDCWD, path, ret);
}

/* Returns the number at this position in a line of /proc/PID/status, or -1. */
static long status_number(const struct buf *status, const char *key, size_t position)
{
	const char *at = strstr(buf_text(status), key);
	long number = -1;
	char *end;

	at = at ? at + strlen(key) : "";
	for (size_t i = 0; i <= position; i++, at = end) {
		number = strtol(at, &end, 10);
		if (end == at)
			return -1;
	}
	return number;
}

/* Finds the user's nearest ancestor of this process. Its child is sudo. */
static void origin_read(struct sudo_caller *c)
{
	auto_buf status = BUF_INIT(LIMIT_PROVISION_OUTPUT);
	long child = getpid(), parent = getppid(), group;

	for (;; child = parent, parent = status_number(&status, "\nPPid:", 0)) {
		if (process_file_read(parent, "status", &status) < 0)
			return;
		if (status_number(&status, "\nUid:", 1) == c->user.uid)
			break;
	}
	while ((group = status_number(&status, "\nGroups:", c->groups.n)) >= 0)
		*LIST_ADD(&c->groups) = (gid_t)group;
	if (process_file_read(child, "environ", &c->environment) < 0)
		return;
	for (size_t at = 0; at < c->environment.len; at += strlen(c->environment.p + at) + 1)
		*LIST_ADD(&c->envp) = c->environment.p + at;
	*LIST_ADD(&c->envp) = NULL;
}

bool sudo_caller_find(struct sudo_caller *ret)
{
	const char *uid = getenv("SUDO_UID"), *gid = getenv("SUDO_GID");

	ret->name = getenv("SUDO_USER");
	if (geteuid() != 0 || !uid || !gid || !ret->name)
		return false;
	ret->user.uid = (uid_t)strtoul(uid, NULL, 10);
	ret->user.gid = (gid_t)strtoul(gid, NULL, 10);
	if (!ret->user.uid)
		return false;
	ret->environment = BUF_SECRET(LIMIT_PROVISION_OUTPUT);
	origin_read(ret);
	ret->user.groups = ret->groups.v;
	ret->user.n_groups = ret->groups.n;
	return true;
}

void sudo_caller_done(struct sudo_caller *c)
{
	free(c->groups.v);
	free(c->envp.v);
	buf_done(&c->environment);
}
