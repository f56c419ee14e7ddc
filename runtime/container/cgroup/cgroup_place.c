/*
 * Placing a cgroup in the v2 hierarchy.
 *
 * This file enables controllers along a cgroup's path, checks that the cgroup can hold processes,
 * and delegates it. Error messages name the cgroup that causes the problem, which may be an
 * ancestor.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/cgroup/cgroup_internal.h"

#define NAME_LEN_MAX 32
#define GROUP_TEXT_MAX 128 /* bytes of a cgroup path in a message */

/* Stores the path of an open cgroup as this process sees it. */
static void group_text(int dir, char ret[GROUP_TEXT_MAX])
{
	char link[64];
	ssize_t n;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", dir);
	n = readlink(link, ret, GROUP_TEXT_MAX - 1);
	snprintf(ret + MAX_OF(n, 0), GROUP_TEXT_MAX - (size_t)MAX_OF(n, 0), "%s",
		 n < 0 ? "(unknown)" : "");
}

/* Returns true if the whitespace-separated list in `file` contains `word`. */
static bool place_has_word(int dir, const char *file, const char *word)
{
	char text[CGROUP_VALUE_MAX];
	size_t len = strlen(word);

	if (cgroup_read(dir, file, text, sizeof(text)) < 0)
		return false;
	for (const char *p = text; *p;) {
		size_t n = strcspn(p, " \n");

		if (n == len && memcmp(p, word, n) == 0)
			return true;
		p += n + (p[n] != 0);
	}
	return false;
}

void cgroup_v2_enable_controllers(int dir)
{
	char text[CGROUP_VALUE_MAX], all[CGROUP_VALUE_MAX] = "";
	char *save = NULL;
	size_t n = 0;
	int rc;

	if (cgroup_read(dir, "cgroup.controllers", text, sizeof(text)) <= 0)
		return;
	/* Even a write that changes nothing takes the global lock and visits all descendants. */
	if (cgroup_read(dir, "cgroup.subtree_control", all, sizeof(all)) > 0 &&
	    strcmp(all, text) == 0)
		return;
	all[0] = 0;
	for (char *p = text; (p = strtok_r(p, " \n", &save)) && n < sizeof(all) - NAME_LEN_MAX;
	     p = NULL)
		n += (size_t)snprintf(all + n, NAME_LEN_MAX, "%s+%.28s", n ? " " : "", p);
	rc = cgroup_write(dir, "cgroup.subtree_control", all, NULL);
	/*
	 * -EBUSY means that the cgroup has processes. Enabling some controllers individually would
	 * succeed, but would make the cgroup threaded, and its children could then hold no
	 * processes.
	 */
	if (rc == 0 || rc == -EBUSY)
		return;
	/* Some controllers have preconditions, so enable as many as possible one by one. */
	for (char *p = all; (p = strtok_r(p, " ", &save)); p = NULL)
		(void)cgroup_write(dir, "cgroup.subtree_control", p, NULL);
}

/* Opens the nearest ancestor of `dir` that has `controller` available. Returns -1 if none has. */
static int find_gap(int dir, const char *controller)
{
	int at = openat(dir, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	while (at >= 0 && !place_has_word(at, "cgroup.controllers", controller)) {
		int up = openat(at, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

		close(at);
		at = up;
		if (at >= 0 && faccessat(at, "cgroup.controllers", F_OK, 0) < 0) {
			close(at);
			return -1;
		}
	}
	return at;
}

int cgroup_v2_missing(int dir, const char *file, struct err *e)
{
	char controller[NAME_LEN_MAX], group[GROUP_TEXT_MAX], own[GROUP_TEXT_MAX], text[16];
	auto_close int gap = -1;

	snprintf(controller, sizeof(controller), "%.*s", (int)strcspn(file, "."), file);
	group_text(dir, own);
	if (faccessat(dir, "cgroup.controllers", F_OK, 0) < 0 ||
	    strcmp(controller, "cgroup") == 0 ||
	    place_has_word(dir, "cgroup.controllers", controller))
		return err_set(e, -ENOENT, "this kernel does not provide %s in the cgroup %s", file,
			       own);
	gap = find_gap(dir, controller);
	if (gap < 0)
		return err_set(e, -ENOENT,
			       "cannot set %s: the %s controller is not available; see "
			       "cgroup.controllers in the root cgroup",
			       file, controller);
	group_text(gap, group);
	if (cgroup_read(gap, "cgroup.procs", text, sizeof(text)) > 0)
		return err_set(e, -ENOENT,
			       "cannot set %s: the cgroup %s has processes of its own, so the %s "
			       "controller cannot be enabled for its children; move them to a "
			       "child cgroup, or choose another linux.cgroupsPath",
			       file, group, controller);
	return err_set(e, -ENOENT,
		       "cannot set %s: the %s controller is not in cgroup.subtree_control of %s "
		       "and could not be enabled there",
		       file, controller, group);
}

int cgroup_v2_mkdir_error(int parent, const char *name, int code, struct err *e)
{
	char group[GROUP_TEXT_MAX];

	group_text(parent, group);
	/* EAGAIN means that this cgroup or an ancestor has reached a limit. */
	if (code == -EAGAIN)
		return err_set(e, code,
			       "cannot create the cgroup %.64s in %s: cgroup.max.descendants or "
			       "cgroup.max.depth has been reached there or in an ancestor",
			       name, group);
	return err_code(e, code, "cannot create the cgroup %.64s in %s", name, group);
}

int cgroup_v2_check_place(int dir, struct err *e)
{
	char group[GROUP_TEXT_MAX], text[64];

	group_text(dir, group);
	if (cgroup_read(dir, "cgroup.type", text, sizeof(text)) > 0 &&
	    (strcmp(text, "threaded\n") == 0 || strcmp(text, "domain invalid\n") == 0))
		return err_set(e, -EOPNOTSUPP,
			       "the cgroup %s has cgroup.type \"%.*s\" because it or an ancestor "
			       "is threaded; choose another linux.cgroupsPath",
			       group, (int)strcspn(text, "\n"), text);
	if (cgroup_read_key(dir, "cgroup.events", "frozen", 0) != 0)
		return err_set(e, -EBUSY,
			       "the cgroup %s or an ancestor is frozen (cgroup.freeze), so no "
			       "process can run in it",
			       group);
	/* A cgroup that enables controllers for its children may not contain processes. */
	if (cgroup_read(dir, "cgroup.subtree_control", text, sizeof(text)) > 1)
		return err_set(
			e, -EBUSY,
			"the cgroup %s cannot hold processes because its cgroup.subtree_control is "
			"not empty; set linux.cgroupsPath to a child cgroup",
			group);
	return 0;
}

int cgroup_delegate(const struct cgroup *c, uid_t owner, struct err *e)
{
	int dir = c->dir[CGROUP_UNIFIED];
	char text[CGROUP_VALUE_MAX] = "cgroup.procs\ncgroup.subtree_control\ncgroup.threads\n";
	auto_close int fd = open("/sys/kernel/cgroup/delegate", O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, text, sizeof(text) - 1);
	char *save = NULL;

	if (n >= 0)
		text[n] = 0;
	if (fchown(dir, owner, (gid_t)-1) < 0)
		return err_sys(e, "cannot delegate the cgroup %s to user %u", c->path, owner);
	for (char *p = text; (p = strtok_r(p, "\n", &save)); p = NULL)
		if (fchownat(dir, p, owner, (gid_t)-1, AT_SYMLINK_NOFOLLOW) < 0 && errno != ENOENT)
			return err_sys(e, "cannot delegate the cgroup file %s to user %u", p,
				       owner);
	return 0;
}

int cgroup_open_of(pid_t pid, const struct cgroup *below, struct cgroup *ret, struct err *e)
{
	char file[64], text[CGROUP_VALUE_MAX];
	size_t n = strlen(below->path);
	const char *path;

	snprintf(file, sizeof(file), "/proc/%d/cgroup", (int)pid);
	if (cgroup_read(AT_FDCWD, file, text, sizeof(text)) < 0)
		return err_set(e, -ESRCH, "the container's init has exited");
	text[strcspn(text, "\n")] = 0;
	path = strncmp(text, "0::", 3) == 0 ? text + 3 : "";
	if (strncmp(path, below->path, n) != 0 || path[n] != '/')
		return err_set(e, -EBUSY,
			       "the cgroup %s cannot hold processes, and the container's init is "
			       "not in one of its descendants",
			       below->path);
	return cgroup_open(CGROUP_ROOT, path, ret, e);
}
