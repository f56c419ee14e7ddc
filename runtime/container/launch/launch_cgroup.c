/*
 * The cgroup of a new container.
 *
 * The parent creates the cgroup, and delegates it to the container's user if the container may
 * create child cgroups. See launch_internal.h.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/launch/launch_internal.h"
#include "runtime/container/userns.h"

static bool has_option(const struct spec_mount *m, const char *option)
{
	for (size_t i = 0; i < m->options.n; i++)
		if (strcmp(m->options.v[i], option) == 0)
			return true;
	return false;
}

/* Returns true if the container's last cgroup mount is writable. */
static bool is_writable(const struct spec *s)
{
	bool writable = false;

	for (size_t i = 0; i < s->mounts.n; i++)
		if (s->mounts.v[i].type && strncmp(s->mounts.v[i].type, "cgroup", 6) == 0)
			writable = !has_option(&s->mounts.v[i], "ro");
	return writable;
}

/* Returns the host UID of the process's user, or -1 if it is unknown or unmapped. */
static int64_t host_uid(const struct spec *s, const struct namespaces *ns)
{
	int64_t uid = s->process.user.uid == SPEC_UNSET ? 0 : s->process.user.uid;

	return ns->user || ns->joins_user ? userns_host_id(&s->linux_.uid_maps, uid) : uid;
}

/* Implements "cgroup ownership" of the runtime-spec. For a non-root caller it is best effort. */
static int launch_delegate(const struct launch *l, const struct namespaces *ns,
			   const struct cgroup *c, struct err *e)
{
	int64_t uid = host_uid(l->spec, ns);
	int rc;

	if (!c->v2 || !ns->cgroup || uid < 0 || uid == (int64_t)geteuid() || !is_writable(l->spec))
		return 0;
	rc = cgroup_delegate(c, (uid_t)uid, geteuid() == 0 ? e : NULL);
	return rc == -EPERM && geteuid() != 0 ? 0 : rc;
}

int launch_create_cgroup(const struct launch *l, const struct namespaces *ns,
			 struct launched_container *c, struct err *e)
{
	/*
	 * Without a cgroup namespace, only the hierarchies with its own cgroup are mounted. The
	 * engine's containers, which have layers, get all: Java ignores its limits if cpuset is
	 * missing.
	 */
	bool everywhere = l->cgroup_everywhere || is_writable(l->spec) ||
			  (!ns->cgroup && l->layers && l->layers->lower.n);
	unsigned flags = (l->cgroup_held ? CGROUP_HELD : 0) | (everywhere ? CGROUP_EVERYWHERE : 0);
	mode_t before = umask(0022); /* any user in the container must be able to read its limits */
	int rc = cgroup_create(CGROUP_ROOT, l->spec->linux_.cgroups_path,
			       &l->spec->linux_.resources, flags, &c->cgroup, e);

	umask(before);
	c->has_cgroup = rc == 0;
	if (l->cgroup_optional && (rc == -EACCES || rc == -EPERM || rc == -EROFS)) {
		*e = ERR_INIT;
		return 0;
	}
	return rc == 0 ? launch_delegate(l, ns, &c->cgroup, e) : rc;
}
