/*
 * Creating, opening and updating cgroups.
 *
 * This file manages a container's directory in each hierarchy. cgroup_tree.c handles its processes
 * and removal, cgroup_v1.c and cgroup_v2.c its limits, and cgroup_devices.c the v2 device filter.
 * See cgroup.h.
 */
#include "runtime/container/cgroup/cgroup.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/cgroup/cgroup_internal.h"

#define PIDS_MAX (4u << 20) /* bytes in a list of PIDs */
#define MOVE_ROUNDS 100

static const char *const v1_names[CGROUP_HIERARCHIES] = {
	[CGROUP_MEMORY] = "memory",
	[CGROUP_CPU] = "cpu",
	[CGROUP_CPUACCT] = "cpuacct",
	[CGROUP_CPUSET] = "cpuset",
	[CGROUP_PIDS] = "pids",
	[CGROUP_DEVICES] = "devices",
	[CGROUP_FREEZER] = "freezer",
	[CGROUP_BLKIO] = "blkio",
	[CGROUP_HUGETLB] = "hugetlb",
	[CGROUP_NET_CLS] = "net_cls",
	[CGROUP_NET_PRIO] = "net_prio",
	[CGROUP_RDMA] = "rdma",
	[CGROUP_PERF_EVENT] = "perf_event",
	[CGROUP_MISC] = "misc",
	[CGROUP_SYSTEMD] = "systemd",
};

const char *cgroup_controller_name(int hierarchy)
{
	return v1_names[hierarchy];
}

int cgroup_write(int dir, const char *file, const char *value, struct err *e)
{
	auto_close int fd = openat(dir, file, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
	size_t n = strlen(value);

	if (fd < 0 && errno == ENOENT)
		return cgroup_v2_missing(dir, file, e);
	if (fd < 0)
		return err_sys(e, "cannot open the cgroup file %s", file);
	if (write(fd, value, n) != (ssize_t)n)
		return err_sys(e, "cannot write %.64s to the cgroup file %s", value, file);
	return 0;
}

int cgroup_write_num(int dir, const char *file, int64_t value, struct err *e)
{
	char text[32];

	snprintf(text, sizeof(text), "%lld", (long long)value);
	return cgroup_write(dir, file, text, e);
}

int cgroup_read(int dir, const char *file, char *ret, size_t size)
{
	auto_close int fd = openat(dir, file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	ssize_t n;

	if (fd < 0)
		return -errno;
	n = read(fd, ret, size - 1);
	if (n < 0)
		return -errno;
	ret[n] = 0;
	return (int)n;
}

uint64_t cgroup_read_key(int dir, const char *file, const char *key, uint64_t missing)
{
	char text[CGROUP_VALUE_MAX] = "";
	size_t n = strlen(key);

	if (cgroup_read(dir, file, text, sizeof(text)) < 0)
		return missing;
	for (const char *p = text; *p; p += strcspn(p, "\n"), p += *p == '\n')
		if (strncmp(p, key, n) == 0 && p[n] == ' ')
			return strtoull(p + n, NULL, 10);
	return missing;
}

void cgroup_done(struct cgroup *c)
{
	for (int i = 0; i < CGROUP_HIERARCHIES; i++) {
		fd_close_at(&c->dir[i]);
		fd_close_at(&c->parent[i]);
	}
	free(c->path);
	free(c->root);
	c->path = c->root = NULL;
}

bool cgroup_root_is_v2(const char *root)
{
	auto_free char *file = xasprintf("%s/cgroup.controllers", root);

	return access(file, F_OK) == 0;
}

const char *cgroup_default_parent(const char *root)
{
	auto_free char *slice = xasprintf("%s/shoal.slice", root);

	/* Use a child of the slice, so that systemd cannot disable the controllers in use there. */
	return cgroup_root_is_v2(root) && access(slice, F_OK) == 0 ? "/shoal.slice/containers"
								   : "/shoal";
}

static void cgroup_clear(struct cgroup *c, const char *root)
{
	*c = (struct cgroup){.root = xstrdup(root), .v2 = cgroup_root_is_v2(root)};
	for (int i = 0; i < CGROUP_HIERARCHIES; i++)
		c->dir[i] = c->parent[i] = -1;
}

bool cgroup_is_set(const char *cpuset)
{
	return cpuset && strcmp(cpuset, "\n") != 0;
}

int cgroup_set_cpuset(const struct cgroup *c, int hierarchy, const char *file, const char *set,
		      struct err *e)
{
	auto_free char *parents = xasprintf("%s%s", file, c->v2 ? ".effective" : "");
	char text[CGROUP_VALUE_MAX];
	int rc;

	/* Without a cpuset cgroup there is no set to clear. */
	if (!set || !*set || c->dir[hierarchy] < 0)
		return 0;
	if (cgroup_is_set(set))
		return cgroup_write(c->dir[hierarchy], file, set, e);
	if (c->v2 && cgroup_write(c->dir[hierarchy], file, set, NULL) == 0)
		return 0;
	rc = cgroup_read(c->parent[hierarchy], parents, text, sizeof(text));
	if (rc < 0)
		return err_code(e, rc, "cannot read %s of the parent cgroup of %s", parents,
				c->path);
	return cgroup_write(c->dir[hierarchy], file, text, e);
}

/* Returns true if the limits `r` need hierarchy `h`, or, if `r` is NULL, if it may be in use. */
static bool cgroup_is_wanted(int h, bool v2, const struct spec_resources *r)
{
	if (v2)
		return h == CGROUP_UNIFIED;
	switch (h) {
	case CGROUP_UNIFIED:
	case CGROUP_HUGETLB:
		return !r || r->hugepages.n;
	case CGROUP_CPUSET:
		return !r || cgroup_is_set(r->cpu.cpus) || cgroup_is_set(r->cpu.mems);
	case CGROUP_NET_CLS:
		return !r || r->network.class_id != SPEC_UNSET;
	case CGROUP_NET_PRIO:
		return !r || r->network.priorities.n;
	case CGROUP_RDMA:
		return !r || r->rdma.n;
	case CGROUP_PERF_EVENT:
	case CGROUP_MISC:
	case CGROUP_SYSTEMD:
		return !r;
	default:
		return true;
	}
}

int cgroup_root_open(const char *root, int h, bool v2)
{
	auto_free char *path = v2 ? xstrdup(root)
				  : xasprintf("%s/%s", root, v1_names[h] ? v1_names[h] : "unified");
	auto_close int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	/* The mount point remains when a hierarchy is not mounted. */
	if (!v2 && faccessat(fd, "cgroup.procs", F_OK, 0) < 0)
		return -errno;
	return TAKE_FD(fd);
}

/* v1: a new cpuset is unusable until it has CPUs and memory nodes, so copy the parent's. */
static void inherit_cpuset(int parent, int dir)
{
	static const char *const files[] = {"cpuset.cpus", "cpuset.mems"};
	char text[CGROUP_VALUE_MAX];

	for (size_t i = 0; i < ARRAY_LEN(files); i++) {
		if (cgroup_read(dir, files[i], text, sizeof(text)) > 1)
			continue;
		if (cgroup_read(parent, files[i], text, sizeof(text)) > 0)
			(void)cgroup_write(dir, files[i], text, NULL);
	}
}

/* Undoes cgroup_walk(): removes trailing components of `path` while it is longer than `n`. */
static void walk_undo(int root_fd, const char *path, size_t n)
{
	auto_free char *text = xstrdup(path);
	char *slash;

	while (*text && strlen(text) > n && unlinkat(root_fd, text + 1, AT_REMOVEDIR) == 0 &&
	       (slash = strrchr(text, '/')))
		*slash = 0;
}

/* Opens `name` in `at`, creating it if `ret_made` is given. Returns a descriptor or -errno. */
static int cgroup_step(int h, int at, const char *name, bool *ret_made, struct err *e)
{
	int next;

	if (ret_made) {
		if (h == CGROUP_UNIFIED)
			cgroup_v2_enable_controllers(at);
		*ret_made = mkdirat(at, name, 0755) == 0;
		if (!*ret_made && errno != EEXIST)
			return h == CGROUP_UNIFIED ? cgroup_v2_mkdir_error(at, name, -errno, e)
						   : -errno;
	}
	next = openat(at, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
	if (next < 0)
		return -errno;
	if (ret_made && h == CGROUP_CPUSET)
		inherit_cpuset(at, next);
	return next;
}

/*
 * Opens the directory at which cgroup_walk() begins, and stores the rest of the path. That is the
 * cgroup's parent if it exists, unless the ancestors have to be prepared for a new cgroup.
 */
static int walk_begin(const struct cgroup *c, int h, int root_fd, bool creates,
		      const char **ret_rest)
{
	const char *last = strrchr(c->path, '/');
	auto_free char *parent = xstrndup(c->path, (size_t)(last - c->path));
	bool prepares = creates && (h == CGROUP_UNIFIED || h == CGROUP_CPUSET);
	int fd = *parent && !prepares ? openat(root_fd, parent + 1,
					       O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW)
				      : -1;

	*ret_rest = fd < 0 ? c->path : last;
	return fd < 0 ? fcntl(root_fd, F_DUPFD_CLOEXEC, 3) : fd;
}

/*
 * Opens c->path in hierarchy `h`. If `ret_had` is given, creates missing cgroups and stores the
 * length of the prefix that already existed. A failure removes whatever was created.
 */
static int cgroup_walk(struct cgroup *c, int h, int root_fd, size_t *ret_had, struct err *e)
{
	const char *p;
	auto_close int at = walk_begin(c, h, root_fd, ret_had != NULL, &p);
	size_t had = strlen(c->path);

	while (at >= 0 && *p) {
		size_t n = strcspn(++p, "/");
		auto_free char *name = xstrndup(p, n);
		bool made = false;
		int next = cgroup_step(h, at, name, ret_had ? &made : NULL, e);

		if (next < 0) {
			auto_free char *begun = xstrndup(c->path, (size_t)(p - 1 - c->path));

			walk_undo(root_fd, begun, MIN_OF(had, strlen(begun)));
			return next;
		}
		if (made)
			had = MIN_OF(had, (size_t)(p - 1 - c->path));
		p += n;
		if (!*p) {
			c->dir[h] = next;
			c->parent[h] = TAKE_FD(at);
			if (ret_had)
				*ret_had = had;
			return 0;
		}
		close(at);
		at = next;
	}
	return -EINVAL;
}

static int check_empty(const struct cgroup *c, int h, struct err *e)
{
	char text[64];

	if (cgroup_read(c->dir[h], "cgroup.procs", text, sizeof(text)) > 0)
		return err_set(e, -EBUSY, "the cgroup %s already exists and has processes in it",
			       c->path);
	return 0;
}

static int cgroup_make_in(struct cgroup *c, int h, bool held, size_t *ret_had, struct err *e)
{
	auto_close int root_fd = cgroup_root_open(c->root, h, c->v2);
	struct err why = ERR_INIT;
	int rc;

	if (root_fd == -ENOENT && h != CGROUP_DEVICES)
		return 0; /* limits that need this hierarchy fail when they are set */
	if (root_fd < 0)
		return err_code(e, root_fd, "cannot open the %s cgroup hierarchy",
				h == CGROUP_UNIFIED ? "v2" : v1_names[h]);
	rc = cgroup_walk(c, h, root_fd, ret_had, &why);
	if (rc < 0 && why.code)
		return err_set(e, rc, "%s", err_text(&why));
	if (rc < 0)
		return err_code(e, rc, "cannot create the cgroup %s in the %s hierarchy", c->path,
				h == CGROUP_UNIFIED ? "v2" : v1_names[h]);
	rc = !held && *ret_had == strlen(c->path) ? check_empty(c, h, e) : 0;
	return rc == 0 && c->v2 ? cgroup_v2_check_place(c->dir[h], e) : rc;
}

static int set_limits(const struct cgroup *c, const struct spec_resources *r, struct err *e)
{
	int rc = c->v2 ? cgroup_v2_set(c, r, e) : cgroup_v1_set(c, r, e);

	return rc < 0 ? rc : cgroup_set_extra(c, r, e);
}

int cgroup_create(const char *root, const char *path, const struct spec_resources *r,
		  unsigned flags, struct cgroup *ret, struct err *e)
{
	bool held = flags & CGROUP_HELD;
	size_t had[CGROUP_HIERARCHIES] = {0};
	struct cgroup c;
	int rc;

	cgroup_clear(&c, root);
	rc = cgroup_path_clean(path, &c.path, e);
	for (int h = 0; rc == 0 && h < CGROUP_HIERARCHIES; h++)
		if (cgroup_is_wanted(h, c.v2, r))
			rc = cgroup_make_in(&c, h, held, &had[h], e);
		else if (!c.v2 && (flags & CGROUP_EVERYWHERE))
			(void)cgroup_make_in(&c, h, held, &had[h], NULL);
	if (rc == 0)
		rc = set_limits(&c, r, e);
	if (rc == 0)
		rc = c.v2 ? cgroup_v2_set_devices(c.dir[CGROUP_UNIFIED], r, e)
			  : cgroup_v1_set_devices(&c, r, e);
	if (rc < 0) {
		for (int h = 0; h < CGROUP_HIERARCHIES; h++) {
			auto_close int root_fd =
				c.dir[h] < 0 ? -1 : cgroup_root_open(root, h, c.v2);

			if (root_fd >= 0)
				walk_undo(root_fd, c.path, had[h]);
		}
		cgroup_done(&c);
		return rc;
	}
	*ret = c;
	return 0;
}

int cgroup_open_controller(const char *root, const char *path, int hierarchy, bool *ret_v2)
{
	auto_free char *clean = NULL;
	auto_free char *dir = NULL;
	int fd, rc = cgroup_path_clean(path, &clean, NULL);

	if (rc < 0)
		return rc;
	*ret_v2 = cgroup_root_is_v2(root);
	dir = xasprintf("%s/%s%s", root, *ret_v2 ? "." : v1_names[hierarchy], clean);
	fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
	return fd < 0 ? -errno : fd;
}

int cgroup_open(const char *root, const char *path, struct cgroup *ret, struct err *e)
{
	struct cgroup c;
	bool any = false;
	int rc;

	cgroup_clear(&c, root);
	rc = cgroup_path_clean(path, &c.path, e);
	if (rc < 0)
		return rc;
	for (int h = 0; h < CGROUP_HIERARCHIES; h++) {
		auto_close int root_fd =
			cgroup_is_wanted(h, c.v2, NULL) ? cgroup_root_open(root, h, c.v2) : -1;

		if (root_fd >= 0 && cgroup_walk(&c, h, root_fd, NULL, NULL) == 0)
			any = true;
	}
	if (!any) {
		cgroup_done(&c);
		return err_set(e, -ENOENT, "the cgroup %s does not exist", path);
	}
	*ret = c;
	return 0;
}

int cgroup_take(struct cgroup *c, struct cgroup *from, const char *controller, struct err *e)
{
	for (int h = 0; h < CGROUP_HIERARCHIES; h++) {
		if (!v1_names[h] || strcmp(v1_names[h], controller) != 0 || from->dir[h] < 0)
			continue;
		fd_close_at(&c->dir[h]);
		fd_close_at(&c->parent[h]);
		c->dir[h] = TAKE_FD(from->dir[h]);
		c->parent[h] = TAKE_FD(from->parent[h]);
		return 0;
	}
	return err_set(e, -ENOENT, "the cgroup %s does not exist for the controller %.32s",
		       from->path, controller);
}

bool cgroup_frozen_at(const char *root, const char *path)
{
	struct cgroup c;
	auto_free char *dir = NULL;
	bool frozen;
	int h;

	cgroup_clear(&c, root);
	h = c.v2 ? CGROUP_UNIFIED : CGROUP_FREEZER;
	dir = xasprintf("%s%s%s", root, c.v2 ? "" : "/freezer", path);
	c.dir[h] = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	frozen = c.dir[h] >= 0 && cgroup_is_frozen(&c);
	cgroup_done(&c);
	return frozen;
}

/* Moves all processes into hierarchy `h`, repeating until no new ones have been forked. */
static int move_all(const struct cgroup *c, int h, struct err *e)
{
	for (int round = 0; round < MOVE_ROUNDS; round++) {
		auto_buf before = BUF_INIT(PIDS_MAX), after = BUF_INIT(PIDS_MAX);
		const pid_t *pids;
		int rc = cgroup_pids(c, &before);

		pids = (const pid_t *)before.p;
		for (size_t i = 0; rc == 0 && i < before.len / sizeof(*pids); i++) {
			rc = cgroup_write_num(c->dir[h], "cgroup.procs", pids[i], NULL);
			if (rc == -ESRCH)
				rc = 0;
		}
		if (rc == 0)
			rc = cgroup_pids(c, &after);
		if (rc < 0)
			return err_code(e, rc, "cannot move the processes of %s", c->path);
		if (after.len == before.len &&
		    (!after.len || memcmp(after.p, before.p, after.len) == 0))
			return 0;
	}
	return err_set(e, -EBUSY, "cannot move the processes of %s: they fork too quickly",
		       c->path);
}

/*
 * Removes the cgroups that a failed update added, or a later update would skip moving the processes
 * into them.
 */
static void added_remove(struct cgroup *c, const bool *added)
{
	const char *name = strrchr(c->path, '/') + 1;

	for (int h = 0; h < CGROUP_HIERARCHIES; h++) {
		if (!added[h] || unlinkat(c->parent[h], name, AT_REMOVEDIR) < 0)
			continue;
		fd_close_at(&c->dir[h]);
		fd_close_at(&c->parent[h]);
	}
}

int cgroup_update(struct cgroup *c, const struct spec_resources *r, struct err *e)
{
	bool added[CGROUP_HIERARCHIES] = {false};
	size_t had;
	int rc = 0;

	for (int h = 0; rc == 0 && h < CGROUP_HIERARCHIES; h++) {
		if (c->dir[h] >= 0 || !cgroup_is_wanted(h, c->v2, r))
			continue;
		rc = cgroup_make_in(c, h, false, &had, e);
		added[h] = c->dir[h] >= 0;
	}
	if (rc == 0)
		rc = set_limits(c, r, e);
	for (int h = 0; rc == 0 && h < CGROUP_HIERARCHIES; h++)
		if (added[h])
			rc = move_all(c, h, e);
	if (rc < 0)
		added_remove(c, added);
	return rc;
}

static bool cgroup_is_given(int64_t n)
{
	return n != SPEC_UNSET && n != 0;
}

void cgroup_complete_quota(const struct cgroup *c, struct spec_cpu *p)
{
	int dir = c->dir[c->v2 ? CGROUP_UNIFIED : CGROUP_CPU];
	const char *quota_file = c->v2 ? "cpu.max" : "cpu.cfs_quota_us";
	const char *period_file = c->v2 ? "cpu.max" : "cpu.cfs_period_us";
	char text[64] = "";

	if (cgroup_is_given(p->quota) == cgroup_is_given(p->period) || dir < 0)
		return;
	if (!cgroup_is_given(p->quota) && cgroup_read(dir, quota_file, text, sizeof(text)) > 0)
		p->quota = text[0] == 'm' ? -1 : strtoll(text, NULL, 10);
	if (!cgroup_is_given(p->period) && cgroup_read(dir, period_file, text, sizeof(text)) > 0)
		p->period = strtoll(c->v2 ? text + strcspn(text, " ") : text, NULL, 10);
}

int cgroup_update_devices(const struct cgroup *c, const struct spec_resources *r, struct err *e)
{
	return c->v2 ? cgroup_v2_set_devices(c->dir[CGROUP_UNIFIED], r, e) : 0;
}

/*
 * On v1, write to `tasks` instead of cgroup.procs. When a single thread moves itself, the kernel
 * skips an RCU grace period that takes milliseconds per hierarchy.
 */
int cgroup_join_self(const struct cgroup *c, struct err *e)
{
	for (int h = 0; h < CGROUP_HIERARCHIES; h++) {
		int rc;

		if (c->dir[h] < 0)
			continue;
		rc = cgroup_write(c->dir[h], h == CGROUP_UNIFIED ? "cgroup.procs" : "tasks", "0",
				  e);
		if (rc < 0)
			return rc;
	}
	return 0;
}
